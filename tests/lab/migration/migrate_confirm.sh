#!/usr/bin/env bash
# MIGRATE of a moving slot's keys to a primary with a replica.
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs several nodes, and so TAP ports"; exit 77; }
here=$(cd "$(dirname "$0")" && pwd)
export SLOTWIRE_EXTRA="cluster-node-timeout 60000;migrate-replica-timeout 60000;${SLOTWIRE_EXTRA:-}"
exec "$here/../../lib/with_lab" 3 cluster python3 "$here/migrate_confirm.py"
