#!/usr/bin/env bash
# A primary restarts without its data while a replica holds the last copy. See last_copy.py for the arguments.
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs several nodes, and so TAP ports"; exit 77; }
here=$(cd "$(dirname "$0")" && pwd)
export SLOTWIRE_EXTRA="cluster-node-timeout 1000;repl-diskless-sync-delay 0"
exec "$here/../../lib/with_lab" 3 standalone python3 "$here/last_copy.py" "$@"
