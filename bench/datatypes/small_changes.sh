#!/usr/bin/env bash
# User CPU time of commands that touch little of a large value, keyspace or set of clients: slotwire, Valkey and Redis
# ONLY, a regular expression, selects cases of bench/datatypes/small_changes.py.
# shellcheck disable=SC2154  # scripts/bench sets root and build_dir
# shellcheck source=bench/lib/common.sh
. "$root/bench/lib/common.sh"

with_servers "${SERVERS:-slotwire valkey-9.1 redis-8.8}" taskset -c "${CPU:-0}" chrt -b 0 \
  python3 -B -u "$root/bench/datatypes/small_changes.py" --only="${ONLY:-.}" --rounds "${ROUNDS:-5}" \
  --user-time "$build_dir/bench/workloads/user-time"
