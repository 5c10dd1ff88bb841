#!/usr/bin/env bash
# later_types.sh ORACLE [OPTION...]: runs later_types.py in a lab with two nodes.
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs TAP ports"; exit 77; }
here=$(cd "$(dirname "$0")" && pwd)
# The options of the other two servers must also work at the default level.
[ "$1" != redis-7.4 ] || export SLOTWIRE_EXTRA="redis-compatibility 7.4;${SLOTWIRE_EXTRA:-}"
exec "$here/../lib/with_peer" "$1" "$here/../lib/with_lab" 2 standalone python3 "$here/later_types.py" "$@"
