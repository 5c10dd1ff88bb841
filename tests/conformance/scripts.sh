#!/usr/bin/env bash
# scripts.sh SCRIPTS PROTOCOL [SEED]: runs scripts.py in a lab with one node and a redis-server.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
count=$1 protocol=$2 seed=()
[ -z "${3:-}" ] || seed=(--seed "$3")
[ -z "${SLOTWIRE_LONG:-}" ] || count=$((count * 40))
WITH_REDIS=7400 exec "$here/../lib/with_lab" 1 standalone \
  python3 "$here/scripts.py" 10.77.0.1 7400 --scripts "$count" --protocol "$protocol" "${seed[@]}"
