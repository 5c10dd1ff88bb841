#!/usr/bin/env bash
# atomic_migration.sh redis-8.8|valkey-9.1 [SEED]: replicas follow that server through its atomic slot migrations.
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs several nodes, and so TAP ports"; exit 77; }
here=$(cd "$(dirname "$0")" && pwd)
# Redis has only database 0 in a cluster, and a node with more databases refuses it as a replica.
databases=1
[[ $1 != valkey-* ]] || databases=6
export SLOTWIRE_EXTRA="appendonly yes;cluster-databases $databases;cluster-node-timeout 60000;${SLOTWIRE_EXTRA:-}"
exec "$here/../../lib/with_peer" "$1" "$here/../../lib/with_lab" 3 cluster \
  python3 "$here/atomic_migration.py" "$1-server" "${@:2}"
