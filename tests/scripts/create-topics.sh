#!/usr/bin/env bash
# Creates topics from a list of name:partitions:policy, as the init container of a compose file does. It may run twice.
set -euo pipefail
for attempt in 1 2; do
  for spec in orders:3:delete users:1:compact payments:6:delete; do
    IFS=: read -r name partitions policy <<<"$spec"
    kafka-topics.sh --bootstrap-server "$BROKERS" --create --if-not-exists --topic "init-$name" \
      --partitions "$partitions" --replication-factor 2 --config "cleanup.policy=$policy"
  done
done
kafka-topics.sh --bootstrap-server "$BROKERS" --list | grep '^init-'
kafka-topics.sh --bootstrap-server "$BROKERS" --describe --topic init-payments | grep -c 'Partition: '
