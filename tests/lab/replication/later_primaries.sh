#!/usr/bin/env bash
# later_primaries.sh redis-8.8|valkey-9.1 [SEED]: replicas follow random writes of every kind on that server.
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs several nodes, and so TAP ports"; exit 77; }
here=$(cd "$(dirname "$0")" && pwd)
exec "$here/../../lib/with_peer" "$1" "$here/../../lib/with_lab" 2 standalone \
  python3 "$here/later_primaries.py" "$1-server" "${@:2}"
