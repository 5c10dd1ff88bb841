#!/usr/bin/env bash
# Memory per element and user CPU time per request of large collections: slotwire, Valkey and Redis
# ONLY, a regular expression, selects among memory_{zset,hash,hash_ttl,set}_{1000,600000}, memory_list and speed_{zset,hash,set}.
# shellcheck disable=SC2154  # scripts/bench sets root and build_dir
# shellcheck source=bench/lib/common.sh
. "$root/bench/lib/common.sh"

with_servers "${SERVERS:-slotwire valkey-9.1 redis-8.8}" taskset -c "${CPU:-0}" chrt -b 0 \
  python3 -B -u "$root/bench/datatypes/large_collections.py" --only="${ONLY:-.}" --rounds "${ROUNDS:-5}" \
  --user-time "$build_dir/bench/workloads/user-time"
