#!/usr/bin/env bash
# Saves a topic with its keys and headers in a file, and fills another topic from it.
set -euo pipefail
dump() {
  kafka-console-consumer --bootstrap-server "$BROKERS" --topic "$1" --from-beginning --max-messages 3 \
    --property print.headers=true --property print.key=true 2>/dev/null
}
load() { kafka-console-producer --bootstrap-server "$BROKERS" --topic "$1" --property parse.headers=true --property parse.key=true; }
for topic in original copy; do kafka-topics --bootstrap-server "$BROKERS" --create --topic "$topic" --partitions 1; done
printf 'trace:1\tann\t{"city": "Köln"}\ntrace:2,retry:yes\tbob\ttwo words\ntrace:3\teve\t3\n' | load original
dump original >backup.txt
load copy <backup.txt
dump copy | tee restored.txt
cmp backup.txt restored.txt
