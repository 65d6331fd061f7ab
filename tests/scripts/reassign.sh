#!/usr/bin/env bash
# Moves a topic away from broker 1 in three steps: generate, execute with a throttle, verify.
set -euo pipefail
reassign() { kafka-reassign-partitions.sh --bootstrap-server "$BROKERS" "$@"; }
kafka-topics.sh --bootstrap-server "$BROKERS" --create --topic moved --replica-assignment 1:2,1:3
seq 100 | kafka-console-producer.sh --bootstrap-server "$BROKERS" --topic moved
echo '{"version": 1, "topics": [{"topic": "moved"}]}' >topics.json
reassign --topics-to-move-json-file topics.json --broker-list 2,3 --generate | sed -n '/^Proposed/{n;p}' >plan.json
reassign --reassignment-json-file plan.json --execute --throttle 10000000 | grep '^Successfully'
while reassign --reassignment-json-file plan.json --verify | grep 'still in progress' >/dev/null; do sleep 0.2; done
reassign --reassignment-json-file plan.json --verify | grep -c 'is completed'
kafka-topics.sh --bootstrap-server "$BROKERS" --describe --topic moved | grep -oP 'Replicas: \K[\d,]+' | tr , '\n' | sort -u
