#!/usr/bin/env bash
# slot_import.sh valkey|redis|round [SEED]: atomic slot migrations from Valkey 9.1 to a node with Valkey or Redis
# replicas, or back and forth between two shards.
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs several nodes, and so TAP ports"; exit 77; }
here=$(cd "$(dirname "$0")" && pwd)
lib=$here/../../lib
common="appendonly yes;cluster-databases 6;cluster-node-timeout 60000;cluster-allow-replica-migration no;${SLOTWIRE_EXTRA:-}"
case $1 in
  valkey) SLOTWIRE_EXTRA=$common exec "$lib/with_peer" valkey-9.1 \
    "$lib/with_lab" 3 cluster python3 "$here/slot_import_valkey.py" "$@" ;;
  # A node with several databases refuses Redis as a replica.
  redis) SLOTWIRE_EXTRA="$common;cluster-databases 1" exec "$lib/with_peer" redis-7.4 "$lib/with_peer" redis-8.8 \
    "$lib/with_peer" valkey-9.1 "$lib/with_lab" 1 cluster python3 "$here/slot_import_valkey.py" "$@" ;;
esac
export SLOTWIRE_APPLY_FORCE=1 # the targets and replicas apply even a few commands in parallel
SLOTWIRE_EXTRA="lcores 2;$common" exec "$lib/with_lab" 4 cluster python3 "$here/slot_import_round.py" "${@:2}"
