#!/usr/bin/env bash
# later_replicas.sh [SEED]: Redis 7.4, Redis 8.8 and Valkey 9.1 as replicas and MIGRATE targets of a node that has hash
# field TTLs.
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs several nodes, and so TAP ports"; exit 77; }
here=$(cd "$(dirname "$0")" && pwd)
peer=$here/../../lib/with_peer
export SLOTWIRE_EXTRA="repl-diskless-sync-delay 0;${SLOTWIRE_EXTRA:-}"
exec "$peer" redis-7.4 "$peer" redis-8.8 "$peer" valkey-9.1 "$here/../../lib/with_lab" 3 standalone \
  python3 "$here/later_replicas.py" "$@"
