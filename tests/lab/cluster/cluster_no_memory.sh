#!/usr/bin/env bash
# cluster_no_memory.sh MODULE: allocations fail in members of a cluster. MODULE is built from lib/failing_allocator.c.
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs several nodes, and so TAP ports"; exit 77; }
here=$(cd "$(dirname "$0")" && pwd)
export SLOTWIRE_EXTRA="cluster-node-timeout 60000;cluster-allow-replica-migration no"
exec "$here/../../lib/with_lab" 3 cluster python3 "$here/cluster_no_memory.py" "$@"
