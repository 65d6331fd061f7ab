# The image of minikafka. It has the names and paths of the images for Apache Kafka, so that compose files, test libraries
# and scripts need no change but its name.
#
#   docker build -f docker/Dockerfile -t minikafka:bitnami --target bitnami .   or apache, confluent, wurstmeister, zookeeper, schema-registry, dashboard
#   docker build -f docker/Dockerfile -t minikafka .                            the plain tag, which guesses the family
#   docker build -f docker/Dockerfile -t minikafka:bare --target bare .         only the program
#   docker build -f docker/Dockerfile --platform linux/arm64 .                  for another processor
#
# All have one static program. All but `bare` share one layer with it, bash (the start scripts and test libraries need it) and
# busybox (sed, grep, sleep and the like).

# The stage or image that has the program as /minikafka. An image with a ready program spares the compilation.
ARG PROGRAM=build
ARG DEBIAN=debian:bookworm-slim
ARG RUST=rust:1-bookworm

# Runs on the processor of this machine, whatever the image is for.
FROM --platform=$BUILDPLATFORM ${RUST} AS build
ARG TARGETARCH
ARG PROFILE=dist
WORKDIR /minikafka-source
COPY . .
RUN docker/compile.sh "$TARGETARCH" "$PROFILE" /minikafka

FROM ${PROGRAM} AS program

FROM ${DEBIAN} AS files
RUN command -v bash-static && command -v busybox && test -d /usr/share/ca-certificates/mozilla \
 || (apt-get update && apt-get install -y --no-install-recommends bash-static busybox-static ca-certificates)
COPY docker/rootfs /image
COPY --from=program /minikafka /image/usr/bin/minikafka
COPY LICENSE /image/usr/share/doc/minikafka/
COPY notices /image/usr/share/doc/minikafka/notices
COPY docker/assemble.sh /
RUN /assemble.sh /image && mkdir -p /bare/tmp /bare/var/lib/kafka/data && chmod 1777 /bare/tmp && chown -R 1000:0 /bare/var

# The source code of bash, busybox and their glibc, to publish with the images: --target sources --output DIRECTORY
FROM files AS download
COPY docker/sources.sh /
RUN /sources.sh /sources bash-static busybox-static

FROM scratch AS sources
COPY --from=download /sources /

FROM scratch AS bare
LABEL org.opencontainers.image.version=0.3.0
COPY --from=files /bare /
COPY --from=files /image/usr/share/doc/minikafka /usr/share/doc/minikafka
COPY --from=files /image/usr/share/doc/ca-certificates /usr/share/doc/ca-certificates
COPY --from=files /image/etc/ssl /etc/ssl
COPY --from=program /minikafka /minikafka
USER 1000:0
VOLUME /var/lib/kafka/data
EXPOSE 9092
HEALTHCHECK --interval=10s --timeout=6s --start-period=60s --start-interval=100ms CMD ["/minikafka", "health"]
ENTRYPOINT ["/minikafka"]
CMD ["container", "run"]

# The tag of a family has the user, working folder, volumes, entry point and command of its original, and like it no health check.
# Its only own layer has its `server.properties`.
FROM scratch AS shared
LABEL org.opencontainers.image.version=0.3.0
COPY --from=files /image /
ENV PATH=/usr/local/bin:/usr/bin:/usr/sbin:/bin:/opt/kafka/bin LANG=C.UTF-8
EXPOSE 9092

FROM shared AS apache
ENV MINIKAFKA_IMAGE=apache
USER appuser
RUN for folder in /opt/kafka/config /opt/kafka/config/kraft /etc/kafka/docker; do \
      minikafka container configure $folder/server.properties || exit; \
    done
VOLUME /etc/kafka/secrets /var/lib/kafka/data /mnt/shared/config
ENTRYPOINT ["/__cacert_entrypoint.sh"]
CMD ["/etc/kafka/docker/run"]

FROM shared AS confluent
ENV MINIKAFKA_IMAGE=confluent COMPONENT=kafka
USER appuser
WORKDIR /home/appuser
RUN minikafka container configure /etc/kafka/kraft/server.properties \
 && KAFKA_ZOOKEEPER_CONNECT=localhost:2181 KAFKA_BROKER_ID=0 KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1 \
    KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR=1 KAFKA_TRANSACTION_STATE_LOG_MIN_ISR=1 \
    minikafka container configure /etc/kafka/server.properties
VOLUME /var/lib/kafka/data /etc/kafka/secrets
CMD ["/etc/confluent/docker/run"]

FROM shared AS bitnami
ENV MINIKAFKA_IMAGE=bitnami BITNAMI_APP_NAME=kafka HOME=/ PATH=/opt/bitnami/common/bin:/opt/bitnami/kafka/bin:$PATH
USER 1001
RUN minikafka container configure /opt/bitnami/kafka/config/server.properties
ENTRYPOINT ["/opt/bitnami/scripts/kafka/entrypoint.sh"]
CMD ["/opt/bitnami/scripts/kafka/run.sh"]

FROM shared AS wurstmeister
ENV MINIKAFKA_IMAGE=wurstmeister KAFKA_HOME=/opt/kafka KAFKA_VERSION=2.8.1 SCALA_VERSION=2.13
RUN KAFKA_ZOOKEEPER_CONNECT=localhost:2181 KAFKA_BROKER_ID=0 KAFKA_LOG_DIRS=/tmp/kafka-logs \
    minikafka container configure /opt/kafka/config/server.properties
VOLUME /kafka
CMD ["start-kafka.sh"]

# For a ZooKeeper service, also one without variables. It runs as root, to write to the volumes of any of the old images.
FROM shared AS zookeeper
VOLUME /var/lib/kafka/data
EXPOSE 2181
CMD ["zkServer.sh", "start-foreground"]

# For a Schema Registry, also one that shares its variables with the brokers.
FROM shared AS schema-registry
USER appuser
WORKDIR /home/appuser
VOLUME /etc/schema-registry/secrets
EXPOSE 8081
CMD ["minikafka", "schema-registry"]

# For a service of kafka-ui or Kafdrop.
FROM shared AS dashboard
ENV MINIKAFKA_UI_VARIABLES=true
USER appuser
EXPOSE 8080 9000
CMD ["minikafka", "dashboard"]

# The plain tag.
FROM scratch
LABEL org.opencontainers.image.version=0.3.0
COPY --from=files /image /
ENV PATH=/usr/bin:/usr/sbin:/bin:/opt/kafka/bin KAFKA_HOME=/opt/kafka LANG=C.UTF-8
USER appuser
WORKDIR /home/appuser
VOLUME /var/lib/kafka/data
EXPOSE 9092
HEALTHCHECK --interval=10s --timeout=6s --start-period=60s --start-interval=100ms CMD ["minikafka", "health"]
CMD ["/etc/confluent/docker/run"]
