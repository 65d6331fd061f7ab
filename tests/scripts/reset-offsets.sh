#!/usr/bin/env bash
# Saves the offsets of a group, reads its topic again from the start, and puts the saved offsets back.
set -euo pipefail
groups() { kafka-consumer-groups.sh --bootstrap-server "$BROKERS" --group replay "$@"; }
kafka-topics.sh --bootstrap-server "$BROKERS" --create --topic replayed --partitions 1
seq 10 | kafka-console-producer.sh --bootstrap-server "$BROKERS" --topic replayed
groups --reset-offsets --topic replayed --to-offset 7 --execute >/dev/null
groups --reset-offsets --all-topics --to-current --dry-run --export >saved.csv
grep . saved.csv
groups --reset-offsets --topic replayed --to-earliest --execute | awk '$1 == "replay" {print $4}'
groups --reset-offsets --from-file saved.csv --execute | awk '$1 == "replay" {print $4}'
kafka-console-consumer.sh --bootstrap-server "$BROKERS" --topic replayed --group replay --max-messages 3 2>/dev/null
