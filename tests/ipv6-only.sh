#!/bin/sh
# Runs a command in a new network namespace whose only address is ::1. It needs root, unshare and ip.
set -eu
exec unshare --net sh -ec 'ip link set lo up; ip address del 127.0.0.1/8 dev lo; exec "$@"' sh "$@"
