#!/usr/bin/env bash
# Finds the largest topics of a test run on the disks, and deletes all its topics and groups.
set -euo pipefail
topics() { kafka-topics.sh --bootstrap-server "$BROKERS" "$@"; }
for size in 10 1000; do
  topics --create --topic "ci-$size" --partitions 1 --replication-factor 1
  seq "$size" | kafka-console-producer.sh --bootstrap-server "$BROKERS" --topic "ci-$size"
  kafka-consumer-groups.sh --bootstrap-server "$BROKERS" --group "ci-$size" --reset-offsets --topic "ci-$size" --to-latest --execute >/dev/null
done
kafka-log-dirs.sh --bootstrap-server "$BROKERS" --describe --topic-list ci-10,ci-1000 | grep '^{' |
  grep -oP '"partition":"[^"]+","size":\d+' | tr -d '"' | sort -t: -k3 -rn | cut -d, -f1
kafka-consumer-groups.sh --bootstrap-server "$BROKERS" --list | grep '^ci-' | sort |
  xargs -I{} kafka-consumer-groups.sh --bootstrap-server "$BROKERS" --delete --group {}
topics --delete --topic 'ci-.*'
while topics --list | grep '^ci-' >/dev/null; do sleep 0.2; done
topics --delete --topic ci-10 >/dev/null 2>&1 || echo "deleting again fails with $?"
topics --delete --topic ci-10 --if-exists
