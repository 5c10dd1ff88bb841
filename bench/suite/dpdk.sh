# Redis's benchmark suite at its own depth and connections: requests per second of one core, with slotwire on vhost
# SUITE is a checkout of redis/redis-benchmarks-specification. The servers run on CPU 0, and the load generator on CPU 1.
# ONLY (a regular expression), GROUP (such as "hash list") and CASES (a file of names) select cases.
# VALKEY and REDIS are the paths of the other servers. By default, micromamba installs Valkey 9.1 and Redis 8.8.
# A run resumes from the file RESULTS, unless a program or the duration has changed. ROUNDS=0 only translates the cases.
# shellcheck source=bench/suite/common.sh
. "$root/bench/suite/common.sh"

[ -d "$SUITE" ] || die "set SUITE to a checkout of redis/redis-benchmarks-specification"
need_hugepages 192
suite_run "$VALKEY" "$REDIS" --suite "$SUITE" --client "$build_dir/bench/slotwire-loadgen" \
  --only="$ONLY" --groups "$GROUP" --cases "$CASES" \
  --seconds "$SECONDS_PER_RUN" --rounds "$ROUNDS" --results "$RESULTS"
