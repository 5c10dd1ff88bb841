#!/usr/bin/env bash
# Large values pass intact between the kernel and a node with two lcores, and between two nodes.
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs several nodes, and so TAP ports"; exit 77; }
here=$(cd "$(dirname "$0")" && pwd)
exec "$here/../../lib/with_lab" 2 lcores timeout 500 python3 "$here/large_values.py"
