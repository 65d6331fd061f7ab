#!/usr/bin/env bash
# Gives a new service its password, its rights and its quota.
set -euo pipefail
user() { kafka-configs --bootstrap-server "$BROKERS" --entity-type users --entity-name billing "$@"; }
user --alter --add-config 'SCRAM-SHA-512=[iterations=8192,password=secret]'
user --alter --add-config producer_byte_rate=1048576
kafka-acls --bootstrap-server "$BROKERS" --add --allow-principal User:billing --producer --topic billing. --resource-pattern-type prefixed >/dev/null
kafka-acls --bootstrap-server "$BROKERS" --add --allow-principal User:billing --consumer --topic invoices --group billing >/dev/null
until rights=$(kafka-acls --bootstrap-server "$BROKERS" --list --principal User:billing) && [ "$(grep -c operation= <<<"$rights")" = 6 ]; do
  sleep 0.2
done
grep -oP 'operation=\K\w+' <<<"$rights" | sort | uniq -c
until described=$(user --describe) && [ "$(grep -c billing <<<"$described")" = 2 ]; do sleep 0.2; done
echo "$described"
