#!/usr/bin/env bash
# missing_commands.sh [--update]: runs missing_commands.py with one node and the three later servers.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
peer=$here/../lib/with_peer
SLOTWIRE_EXTRA='redis-compatibility 7.4' exec "$peer" redis-7.4 "$peer" redis-8.8 "$peer" valkey-9.1 \
  "$here/../lib/with_lab" 1 standalone python3 "$here/missing_commands.py" 10.77.0.1 "$@"
