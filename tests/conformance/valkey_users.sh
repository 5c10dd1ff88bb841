#!/usr/bin/env bash
# Runs valkey_users.py in a lab with one node and Valkey 9.1.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
SLOTWIRE_EXTRA="redis-compatibility 7.4;${SLOTWIRE_EXTRA:-}" \
  exec "$here/../lib/with_peer" valkey-9.1 "$here/../lib/with_lab" 1 standalone python3 "$here/valkey_users.py"
