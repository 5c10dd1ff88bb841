#!/usr/bin/env bash
# cluster_no_memory.sh MODULE: allocations fail in members of a cluster. MODULE is built from lib/failing_allocator.c.
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs several nodes, and so TAP ports"; exit 77; }
here=$(cd "$(dirname "$0")" && pwd)
# The bus links stay open, so the count of connections has no baseline to return to.
export SLOTWIRE_EXTRA="cluster-node-timeout 60000;cluster-allow-replica-migration no"
EXPECT_NODE_DEAD=yes exec "$here/../lib/with_lab" 3 cluster python3 "$here/cluster_no_memory.py" "$@"
