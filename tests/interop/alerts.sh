#!/usr/bin/env bash
# Tests the alert rules and the dashboard's queries with Debian's Prometheus; see alerts.py.
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs several nodes, and so TAP ports"; exit 77; }
PATH=$PATH:/usr/sbin
for program in dnsmasq prometheus promtool nft; do
  command -v $program > /dev/null || { echo "needs $program"; exit 77; }
done
here=$(cd "$(dirname "$0")" && pwd)
# Only the test starts failovers, because one of two primaries is no majority.
export SLOTWIRE_EXTRA="metrics-port 9121;cluster-node-timeout 2000;maxmemory 100mb"
exec "$here/../lib/with_lab" 9 cluster python3 "$here/alerts.py" "$@"
