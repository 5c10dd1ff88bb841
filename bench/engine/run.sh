# Cycles or instructions per GET and SET in the lcore loop, without NIC or client; can compare two builds
#
# usage: scripts/bench engine [OPTION...]
# Measures the CPU cost of a request on an lcore, from the received packet to the transmitted reply.
#
# Workload (the values shown are the defaults, except for --user):
#   --mix get,set          get, set, set-ex (SET with a TTL), ping, or a read:write percentage such as 90:10
#   --order uniform        key distribution: uniform or zipf (exponent 0.99)
#   --pipeline 1,16        pipeline depth, at most 64
#   --keys 500000          number of keys
#   --connections 50       connections per lcore
#   --lcores 1             number of lcores; each needs its own CPU
#   --value-bytes 32       value size
#   --apart                compare N lcores with N single-lcore nodes that run concurrently
#   --tls                  use TLS 1.3; the clients' encryption is not counted
#   --cluster              run in cluster mode, with all slots
#   --log                  enable the replication log, as a replica does
#   --sync                 --cluster and --log, and hold replies as sync-replication does with no replica
#   --script | --limiter   replace GET with EVALSHA of a script that runs GET, or of a rate limiter
#   --user 'resetkeys ~key:*'   apply these ACL rules to the clients' user; keys have the form key:aaaaaaaa
#
# Workloads whose replies are verified (16 connections per lcore, pipeline depth 32):
#   --workload NAME        replace --mix with get, set, incr, sessions, mget, cache-aside, inserts, memtier, ycsb-a or ycsb-b,
#                          as in scripts/bench workloads; script (INCR of its key); hot-get, hot-hget, hot-zscore, hot-zrange,
#                          hot-incr, hot-set, hot-lpush, hot-zadd or hot-xadd (one key; 1% of hot-lpush is LTRIM); big-hash or
#                          big-zset (reads of one key with 5,000 elements; with the suffix -mixed, 1% are writes); publish or
#                          spublish (one subscriber per lcore)
#   --maxmemory SIZE       memory limit, also for --mix; the default is 128mb for cache-aside and inserts, otherwise none
#   --policy allkeys-lru   eviction policy, if there is a limit
#
# Measurement:
#   --goals [ROW...]       compare two lcores with one, and with two separate nodes, in cluster mode with the log and
#                          maxmemory; ROW selects rows of that table, or is "all" to add hot keys and Pub/Sub
#   --serial [ROW...]      time the serial stages of a write: the log's sequencer, the sender, the AOF writer (in TMPDIR)
#                          and a replica's receiving lcore
#   --against DIRECTORY    compare with another checkout or build directory; a ratio above 1 means this one is slower
#   --callgrind            count instructions instead of cycles: exact, takes minutes, separate build (-Dmarch=x86-64-v3)
#   --stages               also report cycles by stage (receive, tcp, parse, ...), including the simulated clients
#   --quick                link without LTO: builds in seconds instead of minutes and runs about 6% slower
#   --rounds 60            number of rounds; a round takes one sample of about 10 ms for each table row
#   --requests 25000       requests per lcore in one sample
#
# The options from --mix to --lcores accept lists, such as 1,2,4. Each combination is a table row, with these columns:
#   node        lcore cycles per request (median of the rounds)
#   spread      interquartile range, as a percentage of the median
#   port        cycles per request of the simulated clients, not included in "node"
#   M/s of CPU  million requests per second of CPU time, summed over the lcores
#   to first    that rate relative to the first values of --keys, --connections and --lcores (median of the rounds)
#   to apart    that rate relative to the single-lcore nodes of --apart
rounds=${ROUNDS:-60} other='' how=time quick='' bench=bench tls='' options=()
while [ $# != 0 ]; do
  case $1 in
    --callgrind) how=count ;;
    --goals) how=goals rounds=${ROUNDS:-20} ;;
    --serial) how=serial rounds=${ROUNDS:-15} ;;
    --quick) quick=-quick ;;
    --tls) tls=$work/tls ;;
    --stages) bench=stages options=(--requests 2500 "${options[@]}") ;; # short samples are rarely preempted
    --against) [ $# -gt 1 ] || die "--against requires another checkout or a build directory"; shift; other=$1 ;;
    --rounds) [[ ${2:-} =~ ^[1-9][0-9]*$ ]] || die "--rounds requires a positive integer"; shift; rounds=$1 ;;
    *) options+=("$1") ;;
  esac
  shift
done

# engine_build CHECKOUT BUILD_DIRECTORY: builds the benchmark and sets $binary.
engine_build() {
  local root=$1 build_dir=$2 build_targets=("bench/engine/engine-$bench$quick")
  if [ $how = count ]; then build_targets=("bench/engine/engine-count$quick"); fi
  say "Building ${build_targets[*]} in $build_dir"
  if [ $how = count ]; then build_node -Dmarch=x86-64-v3; else build_bench; fi
  binary=$build_dir/${build_targets[0]}
}

# engine_copy CHECKOUT: copies its sources and this tree's benchmark to build-against, keeping the builds there.
engine_copy() {
  local copy=$root/build-against
  mkdir -p "$copy"
  find "$copy" -mindepth 1 -maxdepth 1 ! -name 'build*' -exec rm -r {} +
  tar -C "$1" --exclude=./.git --exclude='./build*' --exclude=node_modules -cf - . | tar -C "$copy" -xf -
  rm -rf "$copy/bench/engine" "$copy/bench/workloads"
  cp -a "$root/bench/engine" "$root/bench/workloads" "$copy/bench"
  grep -q "subdir('engine')" "$copy/bench/meson.build" || echo "subdir('engine')" >> "$copy/bench/meson.build"
  grep -q "subdir('workloads')" "$copy/bench/meson.build" || sed -i "/subdir('engine')/i subdir('workloads')" "$copy/bench/meson.build"
  # A checkout without tools/loadgen has the histogram in bench/, and no dependency object for it.
  [ -d "$copy/tools/loadgen" ] ||
    sed -i "/^histogram = /a histogram_dep = declare_dependency(include_directories: '.', link_with: histogram)" "$copy/bench/meson.build"
}

if [ $how = count ] && [[ " ${options[*]} " =~ \ --(script|limiter)\  ]]; then
  say "Warning: callgrind misses most of the instructions of scripts. Compare cycles instead."
fi
need_packages "${build_packages[@]}"
if [ -n "$tls" ]; then
  need_packages openssl
  "$root/tests/lib/certificates" "$tls"
  options+=(--tls "$tls")
fi
build_name=build
if [ $how = count ]; then
  need_packages valgrind
  build_name=build-count
  engine_build "$root" "$root/$build_name"
else
  engine_build "$root" "$build_dir"
fi
binaries=("$binary")
if [ -f "$other/build.ninja" ]; then
  warn_if_unoptimised "$other"
  engine_build "$root" "$other"
  binaries+=("$binary")
elif [ -n "$other" ]; then
  [ -f "$other/meson.build" ] || die "$other is neither a checkout nor a build directory"
  engine_copy "$other"
  engine_build "$root/build-against" "$root/build-against/$build_name"
  binaries+=("$binary")
fi
if [ $how = goals ] || [ $how = serial ]; then
  warn_if_busy
  python3 -B "$root/bench/engine/$how.py" "$rounds" "${binaries[0]}" "${options[@]}"
  exit
fi
if [ $how = time ]; then
  binaries=("$rounds" "${binaries[@]}")
  warn_if_busy
fi
python3 "$root/bench/engine/engine.py" $how "${binaries[@]}" -- "${options[@]}"
