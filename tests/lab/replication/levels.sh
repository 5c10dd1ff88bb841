#!/usr/bin/env bash
# Runs levels.py in a lab of two nodes with an AOF.
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs TAP ports"; exit 77; }
here=$(cd "$(dirname "$0")" && pwd)
export SLOTWIRE_EXTRA="appendonly yes;repl-diskless-sync-delay 0;${SLOTWIRE_EXTRA:-}"
exec "$here/../../lib/with_lab" 2 standalone python3 "$here/levels.py"
