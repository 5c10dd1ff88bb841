#!/usr/bin/env bash
# streams.sh [COMMANDS [SEED]]: runs streams.py in a lab of two nodes with two lcores and an AOF each.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
export SLOTWIRE_EXTRA="lcores 2;appendonly yes;save \"\";${SLOTWIRE_EXTRA:-}"
exec "$here/../lib/with_peer" valkey-9.1 "$here/../lib/with_peer" redis-8.8 \
  "$here/../lib/with_lab" 2 standalone python3 "$here/streams.py" "$@"
