#!/usr/bin/env bash
# Runs floating_primary.py in a lab of three nodes.
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs several nodes, and so TAP ports"; exit 77; }
here=$(cd "$(dirname "$0")" && pwd)
export SLOTWIRE_EXTRA="floating-ip 10.77.0.100 fd77::100;floating-ip-follows-primary yes;cluster-allow-cross-slot yes;\
cluster-databases 4;metrics-port 9121;cluster-node-timeout 60000;cluster-replica-validity-factor 0;\
${SLOTWIRE_EXTRA:-}"
exec "$here/../../lib/with_lab" 3 cluster python3 "$here/floating_primary.py"
