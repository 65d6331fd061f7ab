#!/usr/bin/env bash
# Sets the retention of all topics with a prefix, reads it back, and removes it from one topic.
set -euo pipefail
configs() { kafka-configs.sh --bootstrap-server "$BROKERS" --entity-type topics --entity-name "$@"; }
retention() { configs "$1" --describe --all | sed -n 's/^ *retention\.ms=\([0-9]*\) .*/\1/p'; }
for topic in logs-a logs-b; do kafka-topics.sh --bootstrap-server "$BROKERS" --create --topic "$topic"; done
kafka-topics.sh --bootstrap-server "$BROKERS" --list --topic 'logs-.*' | while read -r topic; do
  configs "$topic" --alter --add-config 'retention.ms=3600000,cleanup.policy=[compact,delete]'
done
configs logs-b --alter --delete-config retention.ms
until [ "$(retention logs-b)" != 3600000 ]; do sleep 0.2; done
until retention logs-a | grep .; do sleep 0.2; done
