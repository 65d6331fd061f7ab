#!/usr/bin/env bash
# Counts the records of a topic from its offsets, deletes them all, and counts again.
set -euo pipefail
sum() { kafka-get-offsets.sh --bootstrap-server "$BROKERS" --topic purged --time "$1" | awk -F: '{sum += $3} END {print sum}'; }
kafka-topics.sh --bootstrap-server "$BROKERS" --create --topic purged --partitions 3
seq 50 | kafka-console-producer.sh --bootstrap-server "$BROKERS" --topic purged
echo $(($(sum -1) - $(sum -2)))
partitions=$(kafka-get-offsets.sh --bootstrap-server "$BROKERS" --topic purged |
  awk -F: '{printf "%s{\"topic\": \"%s\", \"partition\": %s, \"offset\": -1}", (NR > 1 ? "," : ""), $1, $2}')
echo "{\"version\": 1, \"partitions\": [$partitions]}" >offsets.json
kafka-delete-records.sh --bootstrap-server "$BROKERS" --offset-json-file offsets.json | grep -c low_watermark
echo $(($(sum -1) - $(sum -2)))
