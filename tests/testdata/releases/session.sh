#!/usr/bin/env bash
# Runs each argument as a command, and writes its standard output, standard error and exit code to results/.
# The functions below are what the recorded sessions use. BINARY is the minikafka under test.
set -o pipefail
mkdir bin results
ln -s "$BINARY" bin/minikafka
PATH=$PWD/bin:$PATH
guard=()
if command -v setpriv >/dev/null; then guard=(setpriv --pdeathsig KILL --); fi

# Starts a server and waits until it is ready, or returns its exit code. Sets AT, METRICS and SERVER (the process ID).
launch() {
  local ready='Bootstrap address: '
  [ "$1" != zookeeper ] || ready='binding to port'
  [ "$1" != schema-registry ] || ready='Server started, listening for requests'
  rm -f server.log
  "${guard[@]}" minikafka "$@" >server.log 2>&1 &
  SERVER=$!
  until grep -qs "$ready" server.log; do
    kill -0 "$SERVER" 2>/dev/null || { cat server.log >&2; stop; return; }
    sleep 0.02
  done
  AT=$(sed -n 's/.*Bootstrap address: \([^ ",]*\).*/\1/p' server.log)
  METRICS=$(sed -n 's|.*Metrics: \(http://[^/]*\).*|\1|p' server.log | sed 1q)
  export METRICS
}

# Stops the last server, and returns its exit code.
stop() {
  local pid=$SERVER
  SERVER=
  [ -z "$pid" ] || { kill "$pid" 2>/dev/null; wait "$pid"; }
}

# Replaces the last server.
serve() { stop; launch "$@"; }

# Runs kafka-$1 against the server.
tool() { minikafka "kafka-$1" --bootstrap-server "$AT" "${@:2}"; }

# api METHOD PATH [BODY] calls the control API.
api() { curl -fsS -X "$1" "http://$AT/v1/$2" ${3:+-H Content-Type:application/json -d "$3"}; }

lines() { printf '%s\n' "$@"; }

# The long options in the help of a command.
options() { { minikafka "$@" --help 2>&1 || true; } | sed -nE 's/^ {0,6}(-[a-zA-Z], )?(--[a-z][a-zA-Z0-9.-]*[a-z]).*/\2/p'; }

# The names of the metrics, each with its type and with the names of its labels. Those that need /proc are left out.
metrics() {
  curl -fsS "$METRICS/metrics" | grep -vE 'process_(.*_memory_bytes|open_fds|threads)|linux_disk' |
    sed -nE -e 's/^# TYPE ([^ ]+) /\1:/p' -e 's/="[^"]*"//g' -e 's/^([a-z].*\}) .*/\1/p'
}

# Masks what differs between runs, and the widths of columns.
normalize() {
  sed -E -e "s|$PWD|DIR|g" -e 's/(127\.0\.0\.1|localhost):[0-9]+/ADDRESS/g' -e 's/(TopicId|Cluster ID): [A-Za-z0-9_-]{22}/\1: ID/' \
    -e 's/ +/ /g' -e 's/[[:space:]]+$//' -e '/^$/d'
}

step=0
for command in "$@"; do
  eval "$command" >"results/$step.raw" 2>"results/$step.err"
  code=$?
  normalize <"results/$step.raw" >"results/$step.out"
  echo "$code" >"results/$step.code"
  step=$((step + 1))
done
stop
