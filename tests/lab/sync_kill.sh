#!/usr/bin/env bash
# sync_kill.sh: primaries and replicas are killed in the middle of synchronisations; SLOTWIRE_LONG: 200 times.
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs several nodes, and so TAP ports"; exit 77; }
here=$(cd "$(dirname "$0")" && pwd)
kills=6
[ -z "${SLOTWIRE_LONG:-}" ] || kills=200
exec "$here/../lib/with_lab" 2 standalone python3 "$here/sync_kill.py" --kills $kills "$@"
