#!/usr/bin/env bash
# A lab with one node of two lcores whose files a stock redis-server loads.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
factor=1
[ -z "${SLOTWIRE_LONG:-}" ] || factor=10
export SLOTWIRE_EXTRA="lcores 2;${SLOTWIRE_EXTRA:-}"
exec "$here/../lib/with_lab" 1 standalone python3 "$here/snapshot.py" 10.77.0.1 --rounds $((4 * factor))
