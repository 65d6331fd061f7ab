#!/usr/bin/env bash
# Sums the lag of a group, as a check of a monitoring system does.
set -euo pipefail
kafka-topics --bootstrap-server "$BROKERS" --create --topic lagging --partitions 2
for key in a b c d e f; do echo "$key:value"; done |
  kafka-console-producer --bootstrap-server "$BROKERS" --topic lagging --property parse.key=true --property key.separator=:
kafka-consumer-groups --bootstrap-server "$BROKERS" --group slow --reset-offsets --topic lagging --to-earliest --execute >/dev/null
for group in $(kafka-consumer-groups --bootstrap-server "$BROKERS" --list | grep -x slow); do
  kafka-consumer-groups --bootstrap-server "$BROKERS" --describe --group "$group" 2>/dev/null |
    awk -v group="$group" '$1 == group {lag += $6} END {print group, (lag > 5 ? "CRITICAL" : "OK"), lag}'
done
