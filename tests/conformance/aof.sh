#!/usr/bin/env bash
# A lab with one node of two lcores that keeps an append-only file.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
factor=1
[ -z "${SLOTWIRE_LONG:-}" ] || factor=40
export SLOTWIRE_EXTRA="lcores 2;appendonly yes;appendfsync always;save \"\";unixsocket aof.sock;${SLOTWIRE_EXTRA:-}"
exec "$here/../lib/with_lab" 1 standalone python3 "$here/aof.py" --rounds $factor --kills $((5 * factor))
