# Modelled cache line transfers per request with up to 62 lcores, and the hottest lines
#
# usage: scripts/bench contention [OPTION...]
# Runs the lcore loop on simulated cores, in cluster mode with the replication log and maxmemory, and counts the transfers
# of cache lines between the cores. The results are modelled, not measured; see docs/performance/contention.md.
#
#   --workload LIST   get, set, incr, sessions, cache-aside, inserts-lru, inserts-s3fifo, script, hot-get, hot-hget,
#                     hot-zscore, hot-zrange, hot-incr, hot-set, hot-lpush, hot-zadd, hot-xadd, big-hash, big-hash-mixed,
#                     big-zset, big-zset-mixed, publish or spublish; all by default
#   --lcores 32       a list of numbers from 1 to 62
#   --lines 0         also print this many of the hottest lines, with the code that accesses them
#   --rate MILLIONS   offer this many requests per second to the node, at random times, instead of saturating it; the
#                     defaults become --pipeline 1 --connections 64
#   --requests N      requests to count on each lcore
#   --pipeline, --connections, --keys, --maxmemory, --policy, --sync   as in scripts/bench engine
#
#   --plot            model 1 to 62 lcores, measure one and two, and write contention.json and contention.svg to the build
#                     directory; takes about five minutes
#   --check           compare a short run with bench/contention/limits.json, as the test bench/contention does
#   --check --update  rewrite that file from the run
#
# The columns are per request:
#   transfers        transfers of all lines
#   contended        the part of them that exceeds 0.01 on each line
#   hottest line     transfers of the line that has the most
#   ns on an lcore   virtual time, including stalls and waits for other lcores
# With --rate, these replace the last:
#   million/s        requests that the node has served
#   per batch        requests for each poll of the port that returned packets
#   grace periods/s  RCU grace periods that the lcores have started
#   latency us       mean time from a request's arrival to its reply
#   log lag us       mean time from opening a bundle of the replication log until it is merged
how=report options=()
for word in "$@"; do
  case $word in
    --plot) how=plot ;;
    --check) how=check ;;
    *) options+=("$word") ;;
  esac
done

need_packages "${build_packages[@]}"
build_targets=(bench/contention/contention-model)
[ $how != plot ] || build_targets+=(bench/engine/engine-bench)
build_bench
model=$build_dir/bench/contention/contention-model
if [ $how = plot ]; then
  warn_if_busy
  python3 -B "$root/bench/contention/sweep.py" "$model" "$build_dir/bench/engine/engine-bench" > "$build_dir/contention.json"
  python3 -B "$root/bench/contention/curves.py" "$build_dir/contention.json" "$build_dir/contention.svg"
else
  python3 -B "$root/bench/contention/$how.py" "$model" "${options[@]}"
fi
