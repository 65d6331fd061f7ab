#!/usr/bin/env bash
# Mistakes in variables cause a warning, unless starting would lose a protection. TEST_PEM holds a key and its certificate.
# shellcheck source=/dev/null
. /tests/common.sh
run=/etc/confluent/docker/run
finish() { stop; delete_data; }

# Whether a client with these properties can use the listener at port 9094.
connects() {
  printf '%s\n' "$@" > /tmp/client.properties
  kafka-broker-api-versions --bootstrap-server localhost:9094 --command-config /tmp/client.properties > /dev/null 2>&1
}
logs_in() {
  connects security.protocol=SASL_PLAINTEXT sasl.mechanism=PLAIN \
    "sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username=\"$1\" password=\"$2\";"
}

blank=(KAFKA_{SSL_ENDPOINT_IDENTIFICATION_ALGORITHM,SSL_KEY_PASSWORD,ADVERTISED_LISTENERS,TLS_CLIENT_AUTH,OPTS_FILE}'= ')
start $run "${blank[@]}" 'CLUSTER_ID= '
not logged WARN
finish

start $run KAFKA_CFG_{NUM_PARTITIONS,NODE_ID,LOG_DIRS,COMPRESSION_TYPE,CONTROLLER_LISTENER_NAMES}= \
  KAFKA_TLS_CLIENT_AUTH=false KAFKA_TLS_TYPE=other \
  KAFKA_MOUNTED_CONF_DIR=/missing KAFKA_SKIP_KRAFT_STORAGE_INIT=true KAFKA_NODE_ID_COMMAND=true
for name in CFG_NUM_PARTITIONS TLS_CLIENT_AUTH TLS_TYPE MOUNTED_CONF_DIR SKIP_KRAFT_STORAGE_INIT NODE_ID_COMMAND; do
  logged "WARN.*KAFKA_$name"
done
finish

for mistake in KAFKA_{TLS_INTER_BROKER_AUTH=required,OPTS_FILE=/missing,TLS_CLIENT_AUTH_FILE=/missing} "KAFKA_CLIENT_PASSWORDS=\${UNSET}"; do
  run_until "ERROR.*${mistake%%=*}" $run "$mistake"
done

echo authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer > /tmp/server.properties
run_until 'ERROR.*contains security settings' $run KAFKA_MOUNTED_CONF_DIR=/tmp

sasl=(ALLOW_PLAINTEXT_LISTENER=yes 'KAFKA_LISTENERS=PLAINTEXT://:9092,SASL_PLAINTEXT://:9094' KAFKA_SASL_ENABLED_MECHANISMS=PLAIN)
start $run "${sasl[@]}" KAFKA_CLIENT_USERS=ann,bob KAFKA_CLIENT_PASSWORDS=secret
logged 'Only these users exist: ann '
logs_in ann secret
not logs_in bob bitnami
not logs_in user bitnami
finish

bitnami=KAFKA_CFG_LISTENERS=PLAINTEXT://:9092,SASL_PLAINTEXT://:9094
start $run $bitnami
logged 'A user has the default password'
logs_in user bitnami
finish

for mistake in KAFKA_{SASL_ENABLED_MECHANISMS=PLAIN,CLIENTS_PASSWORD=secret,INTER_BROKER_PASSWORD=secret,MOUNTED_CONF_DIR=/missing} \
  KAFKA_CLIENT_USERS=user,bob 'KAFKA_CLIENT_PASSWORDS=bitnami and more'; do
  start $run $bitnami "$mistake"
  logged 'has no users'
  not logs_in user bitnami
  finish
done

run_until 'ERROR.* the controllers have no credentials' $run KAFKA_CLIENT_PASSWORDS=secret KAFKA_LISTENERS=CONTROLLER://:9094 \
  KAFKA_CFG_{NODE_ID=1,PROCESS_ROLES=controller,CONTROLLER_LISTENER_NAMES=CONTROLLER,SASL_MECHANISM_CONTROLLER_PROTOCOL=PLAIN} \
  KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:SASL_PLAINTEXT KAFKA_CFG_CONTROLLER_QUORUM_VOTERS=1@localhost:9094,2@localhost:9095

tls=KAFKA_LISTENERS=PLAINTEXT://:9092,SSL://localhost:9094
echo "${TEST_PEM:?}" > /tmp/client.pem
own=("$tls" KAFKA_SSL_KEYSTORE_{TYPE=PEM,LOCATION=/tmp/client.pem})
run_until 'ERROR.*any public CA' $run "${own[@]}" KAFKA_SSL_CLIENT_AUTH=required
delete_data

certs=/opt/bitnami/kafka/config/certs
sed -n '/BEGIN PRIVATE/,/END PRIVATE/p' <<< "${TEST_PEM:?}" > $certs/kafka.keystore.key
sed -n '/BEGIN CERT/,/END CERT/p' <<< "$TEST_PEM" > $certs/kafka.keystore.pem
run_until 'ERROR.*has no truststore.*KAFKA_TLS_CLIENT_AUTH=none' $run $tls
echo damaged > $certs/kafka.truststore.pem
run_until 'ERROR.*cannot use its truststore.*KAFKA_TLS_CLIENT_AUTH=none' $run $tls

start $run $tls KAFKA_TLS_CLIENT_AUTH=none
not connects security.protocol=SSL
SSL_CERT_FILE=$certs/kafka.keystore.pem connects security.protocol=SSL
finish

cp $certs/kafka.keystore.pem $certs/kafka.truststore.pem
export SSL_CERT_FILE=$certs/kafka.keystore.pem
start $run $tls KAFKA_TLS_CLIENT_AUTH=required KAFKA_CFG_SSL_CLIENT_AUTH=none
logged 'KAFKA_TLS_CLIENT_AUTH=required overrides'
connects security.protocol=SSL ssl.keystore.type=PEM ssl.keystore.location=/tmp/client.pem
not connects security.protocol=SSL
