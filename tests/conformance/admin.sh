#!/usr/bin/env bash
# admin.sh directives|commandlog|tls_users|usage: runs NAME.py with a node that has two lcores, and with
# Redis 7.4, Redis 8.8 and Valkey 9.1 in PATH.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
peer=$here/../lib/with_peer
export SLOTWIRE_EXTRA="lcores 2;redis-compatibility 7.4"
exec "$peer" redis-8.8 "$peer" valkey-9.1 "$peer" redis-7.4 \
  "$here/../lib/with_lab" 1 standalone python3 -B "$here/$1.py"
