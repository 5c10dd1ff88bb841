#!/usr/bin/env bash
# Debian's Prometheus scrapes a cluster of three nodes; see prometheus.py.
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs several nodes, and so TAP ports"; exit 77; }
for program in prometheus promtool; do
  command -v $program > /dev/null || { echo "needs $program"; exit 77; }
done
here=$(cd "$(dirname "$0")" && pwd)
# A stalled node must not cause a failover.
export SLOTWIRE_EXTRA="metrics-port 9121;cluster-node-timeout 60000"
exec "$here/../lib/with_lab" 3 cluster python3 "$here/prometheus.py"
