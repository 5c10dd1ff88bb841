#!/usr/bin/env bash
# Garbage, lying lengths and forged frames on the port of the cluster bus.
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs several nodes, and so TAP ports"; exit 77; }
here=$(cd "$(dirname "$0")" && pwd)
exec "$here/../../lib/with_lab" 2 cluster python3 "$here/bad_bus.py"
