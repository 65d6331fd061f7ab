#!/usr/bin/env bash
# Waits until three brokers answer and no partition is under-replicated, as a step of a rolling restart does.
set -uo pipefail
until [ "$(kafka-broker-api-versions --bootstrap-server "$BROKERS" 2>/dev/null | grep -c 'id: ')" -ge 3 ]; do sleep 0.2; done
kafka-broker-api-versions --bootstrap-server "$BROKERS" | awk '/id: /{print $3}' | sort
while [ -n "$(kafka-topics --bootstrap-server "$BROKERS" --describe --under-replicated-partitions)" ]; do sleep 0.2; done
kafka-metadata-quorum --bootstrap-server "$BROKERS" describe --replication | awk 'NR > 1 {print $NF}' | sort | uniq -c
kafka-cluster cluster-id --bootstrap-server "$BROKERS" | cut -d' ' -f3
