#!/usr/bin/env bash
# Runs request_memory.py with a node on a TAP port.
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs the lab's bridge, and so TAP ports"; exit 77; }
here=$(cd "$(dirname "$0")" && pwd)
exec "$here/../../lib/with_lab" 1 standalone python3 "$here/request_memory.py" "$@"
