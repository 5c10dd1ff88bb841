#!/usr/bin/env bash
# The resync by slot between nodes with several lcores, with a fault at each of its steps.
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs several nodes, and so TAP ports"; exit 77; }
here=$(cd "$(dirname "$0")" && pwd)
export SLOTWIRE_EXTRA="lcores 4;repl-diskless-sync-delay 0;repl-diskless-load swapdb;empty-primary-restart serve"
SLOTWIRE_EXTRA+=";appendonly yes;appendfsync no;rdbcompression no;repl-backlog-size 16mb"
exec "$here/../../lib/with_lab" 3 standalone python3 "$here/resync_by_slot.py"
