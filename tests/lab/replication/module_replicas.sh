#!/usr/bin/env bash
# See module_replicas.py.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
export SLOTWIRE_EXTRA="loadmodule /opt/redis-stack/lib/rejson.so;loadmodule /opt/redis-stack/lib/redisbloom.so"
exec "$here/../../lib/with_lab" 1 standalone python3 "$here/module_replicas.py"
