#!/usr/bin/env bash
# Thousands of clients on the loopback address and the unix socket: see local_clients.py.
set -euo pipefail
root=$(cd "$(dirname "$0")/../../.." && pwd)
export SLOTWIRE_LAB=test-local-$$
dir=/tmp/slotwire-$SLOTWIRE_LAB/node-1
export SLOTWIRE_EXTRA="bind 127.0.0.1;unixsocket $dir/s;maxclients 2400"
lab() { "$root/scripts/lab" "$@"; }
if [ "$(ulimit -Hn)" -lt 8192 ]; then
  echo "skipped: the hard limit of open files is below 8192"
  exit 77
fi
trap 'code=$?; lab down; exit $code' EXIT
ulimit -Sn 1024
lab up 1 standalone
lab exec python3 "$root/tests/lab/clients/local_clients.py" "$dir" "$(lab node 1 pid)"
