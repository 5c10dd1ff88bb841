#!/usr/bin/env bash
# A stock redis-sentinel fails a primary with two replicas over, and back.
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs several nodes, and so TAP ports"; exit 77; }
here=$(cd "$(dirname "$0")" && pwd)
exec "$here/../../lib/with_lab" 3 "${1:-standalone}" python3 "$here/sentinel.py"
