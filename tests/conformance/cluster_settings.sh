#!/usr/bin/env bash
# One of our nodes and stock ones in one cluster, made by IPv6: what the cluster-* directives do.
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs TAP ports"; exit 77; }
here=$(cd "$(dirname "$0")" && pwd)
export SLOTWIRE_EXTRA="cluster-node-timeout 2000;cluster-allow-replica-migration no;${SLOTWIRE_EXTRA:-}"
exec "$here/../lib/with_lab" 1 cluster python3 "$here/cluster_settings.py"
