#!/usr/bin/env bash
# Nodes as replicas of stock redis-servers, and of each other: full and partial synchronisation under write load, links
# cut, roles changed, primaries that misbehave.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
run() { "$here/../../lib/with_lab" "$@"; }
[ $# -gt 0 ] || SLOTWIRE_EXTRA="replicaof 10.77.0.254 7500" run 1 standalone python3 "$here/follower.py" boot
run 2 standalone python3 "$here/follower.py" "$@"
