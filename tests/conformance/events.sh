#!/usr/bin/env bash
# Keyspace events of random commands, beside a stock redis-server.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
commands=10000
[ -z "${SLOTWIRE_LONG:-}" ] || commands=400000
WITH_REDIS=7400 exec "$here/../lib/with_lab" 1 standalone python3 "$here/events.py" 10.77.0.1 7400 --commands "$commands"
