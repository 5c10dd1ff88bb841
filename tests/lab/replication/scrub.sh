#!/usr/bin/env bash
# scrub.sh standalone|cluster|peers|random [SEED]: runs that part of scrub.py.
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs several nodes, and so TAP ports"; exit 77; }
here=$(cd "$(dirname "$0")" && pwd)
export SLOTWIRE_EXTRA="repl-diskless-sync-delay 0;repl-backlog-size 64mb;scrub-cpu-percent 100;save \"\""
case $1 in
  cluster)
    SLOTWIRE_EXTRA+=";cluster-databases 8;cluster-allow-replica-migration no;cluster-node-timeout 120000"
    exec "$here/../../lib/with_lab" 5 cluster python3 "$here/scrub.py" "$@" ;;
  peers)
    exec "$here/../../lib/with_peer" redis-8.8 "$here/../../lib/with_peer" valkey-9.1 \
      "$here/../../lib/with_lab" 3 standalone python3 "$here/scrub.py" "$@" ;;
  *) exec "$here/../../lib/with_lab" 3 standalone python3 "$here/scrub.py" "$@" ;;
esac
