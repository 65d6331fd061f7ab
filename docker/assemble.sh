#!/bin/sh
# Makes the files of the image in a folder: assemble.sh FOLDER. Runs in a Debian container with bash-static,
# busybox-static and ca-certificates. The folder has docker/rootfs and the program already.
set -eu
root=$1

mkdir -p "$root/usr/bin" "$root/usr/sbin" "$root/etc" "$root/home/appuser" "$root/root" "$root/tmp" "$root/run"
ln -s usr/bin "$root/bin"
cp /bin/bash-static "$root/bin/bash"
cp /bin/busybox "$root/bin/busybox"
for package in bash-static busybox-static; do
  install -D -m 644 "/usr/share/doc/$package/copyright" "$root/usr/share/doc/$package/copyright"
  dpkg-query -W -f '${Package} ${Version}, built using ${Built-Using}\n' "$package" > "$root/usr/share/doc/$package/version"
done
# Mozilla's CAs only: the bundle in /etc/ssl would include private ones from the base image.
mkdir -p "$root/etc/ssl/certs"
# crates/net/src/tls/settings.rs recognizes the bundle by its first line.
echo '# Public CAs of the minikafka image' |
  awk 1 - /usr/share/ca-certificates/mozilla/*.crt > "$root/etc/ssl/certs/ca-certificates.crt"
install -D -m 644 /usr/share/doc/ca-certificates/copyright "$root/usr/share/doc/ca-certificates/copyright"
dpkg-query -W ca-certificates > "$root/usr/share/doc/ca-certificates/version"
cp -R /usr/share/common-licenses "$root/usr/share"
# A program for tests may be linked to this machine's libraries. That of a release is static, and needs none.
# The image has no `ld.so.cache`, so they go to a default directory. Only the loader keeps its path.
ldd "$root/usr/bin/minikafka" 2>/dev/null | while read -r name arrow library _; do
  case $name$arrow in
    *'=>') install -D "$library" "$root/usr/lib/$name" ;;
    /*) install -D "$name" "$root$name" ;;
  esac
done

# Bash is also `sh`: other shells lose variables with a dash in their names. The program brings its own `nc`.
busybox --install -s "$root/bin"
rm "$root/bin/sh" "$root/bin/ash" "$root/bin/nc"
ln -s bash "$root/bin/sh"
"$root/usr/bin/minikafka" link "$root/bin" /usr/bin/minikafka

# The paths of the images that people know.
mkdir -p "$root/etc/kafka/docker" "$root/etc/kafka/secrets" "$root/opt/kafka/config" "$root/opt/bitnami/kafka" \
  "$root/opt/bitnami/scripts/kafka" "$root/var/lib/kafka/data" "$root/var/lib/zookeeper" "$root/bitnami/kafka" "$root/kafka" \
  "$root/mnt/shared/config" "$root/etc/schema-registry/secrets"
# A new volume gets the owner of the folder that it covers. People mount volumes at these places too.
mkdir -p "$root/tmp/kraft-combined-logs" "$root/tmp/kafka-logs" "$root/opt/kafka/logs" "$root/kafka/data" \
  "$root/bitnami/kafka/data" "$root/var/lib/zookeeper/data" "$root/var/lib/zookeeper/log"
mkdir -p "$root/opt/bitnami/kafka/logs" "$root/opt/bitnami/kafka/config/certs" "$root/bitnami/kafka/config" \
  "$root/opt/bitnami/common/bin" "$root/var/log/kafka" "$root/var/log/confluent" "$root/usr/logs"
for script in bash-config configure launch run; do ln -s "/etc/confluent/docker/$script" "$root/etc/kafka/docker"; done
for script in entrypoint.sh run.sh; do ln -s "/opt/bitnami/scripts/kafka/$script" "$root"; done
for library in bitnami file fs log net os service validations; do
  ln -s libkafka.sh "$root/opt/bitnami/scripts/lib$library.sh"
done
ln -s /usr/bin/wait-for-port "$root/opt/bitnami/common/bin"
ln -s /etc/confluent/docker/run "$root/usr/bin/start-kafka.sh"
ln -s kafka "$root/opt/kafka_2.13-2.8.1"

# The layout of Kafka's download. Confluent's packages have only its properties files, in /etc/kafka.
for home in opt/kafka opt/bitnami/kafka; do
  "$root/usr/bin/minikafka" layout "$root/$home" --program /usr/bin/minikafka > /dev/null
  # Here, the names without .sh are links, which need no shell.
  find "$root/$home/bin" -type f ! -name '*.sh' -delete
  "$root/usr/bin/minikafka" link "$root/$home/bin" /usr/bin/minikafka
  rm "$root/$home/config/server.properties" "$root/$home/config/kraft/server.properties"
  # Compose files mount their volumes at Kafka's paths.
  # shellcheck disable=SC2016 # The placeholder is text.
  find "$root/$home/config" -name '*.properties' -exec sed -i -e '/^# ${kafka.home}/d' -e 's|=${kafka.home}/data/|=/tmp/|' {} +
  # Other containers must be able to connect.
  find "$root/$home/config" -name '*.properties' ! -name broker.properties \
    -exec sed -i -e '/^listeners=/s|//localhost:|//:|g' -e '/^clientPortAddress=/d' {} +
done
cp -R "$root/opt/kafka/config/." "$root/etc/kafka"

# These are written from the environment instead. They keep the data in the volume, and the controller off the network.
for folder in opt/kafka/config opt/bitnami/kafka/config; do
  "$root/usr/bin/minikafka" container configure "$root/$folder/server.properties"
  "$root/usr/bin/minikafka" container configure "$root/$folder/kraft/server.properties"
done

# The mark lets the start scripts add logins to the files of clients. Without a name for the inter-broker listener, an
# option can set its protocol.
mark=$(head -n 1 "$root/opt/kafka/config/server.properties")
for folder in opt/kafka/config opt/bitnami/kafka/config etc/kafka; do
  sed -i "1i $mark" "$root/$folder/producer.properties" "$root/$folder/consumer.properties"
  sed -i 's|^dataDir=.*|dataDir=/var/lib/zookeeper/data|' "$root/$folder/zookeeper.properties"
  sed -i 's|^inter.broker.listener.name=|#&|' "$root/$folder/broker.properties" "$root/$folder"/kraft/*.properties
done

cat > "$root/etc/passwd" <<END
root:x:0:0:root:/root:/bin/bash
appuser:x:1000:1000:appuser:/home/appuser:/bin/bash
END
cat > "$root/etc/group" <<END
root:x:0:appuser
appuser:x:1000:
END

# Modules edit the scripts as the user of the image, and people run it as any user of group 0.
chmod 1777 "$root/tmp"
for folder in etc/kafka etc/confluent etc/schema-registry opt bitnami kafka home/appuser var/lib var/log usr/logs mnt/shared \
  tmp/kraft-combined-logs tmp/kafka-logs; do
  chown -hR 1000:0 "$root/$folder"
  chmod -R g=u,o+rX "$root/$folder"
done

# The folders of the images for ZooKeeper. A new volume gets their owner.
for folder in data datalog bitnami/zookeeper bitnami/zookeeper/data opt/zookeeper-3.4.6/data opt/zookeeper-3.4.13/data; do
  install -d -o 1000 -g 0 -m 775 "$root/$folder"
done
