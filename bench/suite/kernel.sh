# Redis's benchmark suite: user CPU time per request of slotwire, Valkey and Redis
# SUITE is a checkout of redis/redis-benchmarks-specification, and MEMTIER the path of memtier_benchmark.
# ONLY (a regular expression), GROUP (such as "hash list") and CASES (a file of names) select cases.
# VALKEY and REDIS are the paths of the other servers. By default, micromamba installs Valkey 9.1 and Redis 8.8.
# Each CPU in CPUS runs one case at a time. A run resumes from the file RESULTS, unless a program or the duration has changed.
# shellcheck source=bench/suite/common.sh
. "$root/bench/suite/common.sh"

[ -d "$SUITE" ] || die "set SUITE to a checkout of redis/redis-benchmarks-specification"
memtier=$(command -v "$MEMTIER") || die "cannot find memtier_benchmark; set MEMTIER to its path"
suite_run "$VALKEY" "$REDIS" --suite "$SUITE" --client "$memtier" --user-time "$build_dir/bench/workloads/user-time" \
  --only="$ONLY" --groups "$GROUP" --cases "$CASES" \
  --seconds "$SECONDS_PER_RUN" --rounds "$ROUNDS" --cpus "$CPUS" --results "$RESULTS"
