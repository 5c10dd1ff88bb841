#!/usr/bin/env bash
# Runs valkey_json.py in a lab with two nodes and Valkey 9.1. VALKEY_JSON is the path of the valkey-json module.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
[ -f "${VALKEY_JSON:-}" ] || { echo "needs the path of valkey-json's libjson.so in VALKEY_JSON"; exit 77; }
SLOTWIRE_EXTRA="repl-assume-modules yes;repl-diskless-sync-delay 0;${SLOTWIRE_EXTRA:-}" \
  exec "$here/../lib/with_peer" valkey-9.1 "$here/../lib/with_lab" 2 standalone python3 "$here/valkey_json.py" "$@"
