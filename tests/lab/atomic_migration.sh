#!/usr/bin/env bash
# atomic_migration.sh redis-8.8|valkey-9.1 [SEED]: replicas follow that server through its atomic slot migrations.
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs several nodes, and so TAP ports"; exit 77; }
here=$(cd "$(dirname "$0")" && pwd)
export SLOTWIRE_EXTRA="appendonly yes;cluster-databases 6;cluster-node-timeout 60000;${SLOTWIRE_EXTRA:-}"
# The links of the bus stay open, so there is no baseline to return to.
EXPECT_NODE_DEAD=yes exec "$here/../lib/with_peer" "$1" "$here/../lib/with_lab" 3 cluster \
  python3 "$here/atomic_migration.py" "$1-server" "${@:2}"
