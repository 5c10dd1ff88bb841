#!/usr/bin/env bash
# Runs floating.py in a lab of two nodes with two lcores each.
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs several nodes, and so TAP ports"; exit 77; }
here=$(cd "$(dirname "$0")" && pwd)
export SLOTWIRE_EXTRA="unixsocket socket"
exec "$here/../../lib/with_lab" 2 lcores /usr/bin/python3 "$here/floating.py" "$@"
