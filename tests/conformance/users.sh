#!/usr/bin/env bash
# users.sh ROUNDS [SEED]: runs users.py in a lab with one node and a redis-server.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
rounds=$1 seed=()
[ -z "${2:-}" ] || seed=(--seed "$2")
[ -z "${SLOTWIRE_LONG:-}" ] || rounds=$((rounds * 30))
WITH_REDIS=7400 exec "$here/../lib/with_lab" 1 standalone python3 "$here/users.py" 10.77.0.1 7400 --rounds "$rounds" "${seed[@]}"
