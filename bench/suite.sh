#!/usr/bin/env bash
# Redis's benchmark suite: user CPU time per request of slotwire, Valkey and Redis
# SUITE is a checkout of redis/redis-benchmarks-specification, and MEMTIER the path of memtier_benchmark.
# ONLY (a regular expression), GROUP (such as "hash list") and CASES (a file of names) select cases.
# VALKEY and REDIS are the paths of the other servers. By default, micromamba installs Valkey 9.1 and Redis 8.8.
# Each CPU in CPUS runs one case at a time. A run resumes from the file RESULTS, unless a program or the duration has changed.
# shellcheck disable=SC2154  # scripts/bench sets root, build_dir and node_binary
# shellcheck source=bench/lib.sh
. "$root/bench/lib.sh"

[ -d "${SUITE:-}" ] || die "set SUITE to a checkout of redis/redis-benchmarks-specification"
memtier=$(command -v "${MEMTIER:-memtier_benchmark}") || die "cannot find memtier_benchmark; set MEMTIER to its path"
need_packages python3-yaml
pinned() { "$root/tests/lib/with_peer" "$1" sh -c 'command -v redis-server'; }
valkey=${VALKEY:-} redis=${REDIS:-}
[ -n "$valkey" ] || valkey=$(pinned valkey-9.1) || die "set VALKEY to the path of valkey-server: $valkey"
[ -n "$redis" ] || redis=$(pinned redis-8.8) || die "set REDIS to the path of redis-server: $redis"

ns=swbench-$$
ip netns add "$ns"
namespaces=("$ns")
ip -n "$ns" link set lo up
TMPDIR=$work PYTHONPATH=$root/tests/lib:$root/bench ip netns exec "$ns" /usr/bin/python3 -B -u -m suite.main \
  --suite "$SUITE" --memtier "$memtier" --slotwire "$node_binary" --valkey "$valkey" --redis "$redis" \
  --user-time "$build_dir/bench/workloads/user-time" --only="${ONLY:-.}" --groups "${GROUP:-}" --cases "${CASES:-}" \
  --seconds "${SECONDS_PER_RUN:-2}" --rounds "${ROUNDS:-1}" --cpus "${CPUS:-0}" --results "${RESULTS:-$build_dir/suite.jsonl}" \
  --plot "$build_dir/suite.svg"
