#!/usr/bin/env bash
# Gives a new service its password, its rights and its quota.
set -euo pipefail
user() { kafka-configs --bootstrap-server "$BROKERS" --entity-type users --entity-name billing "$@"; }
user --alter --add-config 'SCRAM-SHA-512=[iterations=8192,password=secret]'
user --alter --add-config producer_byte_rate=1048576
kafka-acls --bootstrap-server "$BROKERS" --add --allow-principal User:billing --producer --topic billing. --resource-pattern-type prefixed >/dev/null
kafka-acls --bootstrap-server "$BROKERS" --add --allow-principal User:billing --consumer --topic invoices --group billing >/dev/null
until kafka-acls --bootstrap-server "$BROKERS" --list --group billing | grep READ >/dev/null; do sleep 0.2; done
kafka-acls --bootstrap-server "$BROKERS" --list --principal User:billing | grep -oP 'operation=\K\w+' | sort | uniq -c
user --describe
