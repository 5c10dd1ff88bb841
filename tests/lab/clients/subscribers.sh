#!/usr/bin/env bash
# subscribers.sh [cluster]: messages of the same node, or of another one.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
export SLOTWIRE_EXTRA="lcores 0-$(($(nproc) > 1 ? 1 : 0))"
if [ "${1:-}" = cluster ]; then
  [ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs several nodes, and so TAP ports"; exit 77; }
  # A link that is silent for half of the node timeout is closed, and its messages are lost.
  SLOTWIRE_EXTRA+=";cluster-node-timeout 60000"
  exec "$here/../../lib/with_lab" 2 cluster \
    timeout 500 python3 "$here/subscribers.py" 10.77.0.1 6379 10.77.0.2 6379
fi
exec "$here/../../lib/with_lab" 1 standalone timeout 500 python3 "$here/subscribers.py" 10.77.0.1 6379
