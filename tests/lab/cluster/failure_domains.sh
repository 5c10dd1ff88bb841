#!/usr/bin/env bash
# Runs failure_domains.py in a lab of three nodes.
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs several nodes, and so TAP ports"; exit 77; }
here=$(cd "$(dirname "$0")" && pwd)
export SLOTWIRE_EXTRA="metrics-port 9121;cluster-node-timeout 60000;${SLOTWIRE_EXTRA:-}"
exec "$here/../../lib/with_lab" 3 cluster python3 "$here/failure_domains.py"
