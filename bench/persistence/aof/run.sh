# Cost of durable writes: throughput and latency by appendfsync and by the duration of a sync, for slotwire and Valkey
#
# ADDED_MS lists the times that are added to every sync; 0 is the real disk. Each of ROUNDS rounds measures every load for
# DURATION seconds. DEEP is the pipeline depth that keeps enough requests in flight to cover a sync. The files are in /tmp.
# The plot is written to aof.svg in the build directory. SLOTWIRE_BUILD selects an existing build directory.

rounds=$ROUNDS duration=$DURATION added_ms=$ADDED_MS deep=$DEEP valkey=$VALKEY
export SLOTWIRE_LAB_DIR=$work/lab SLOTWIRE_LAB_TMPFS=''
export SLOTWIRE_EXTRA="cluster-enabled yes;cluster-allow-replica-migration no;repl-diskless-sync-delay 0;\
auto-aof-rewrite-percentage 0" SLOTWIRE_EXTRA_5="cluster-enabled no"

[ "$(stat -f -c %T "$work")" != tmpfs ] || die "/tmp is a tmpfs, but this benchmark needs a disk there"
find_valkey
client=$(dirname "$valkey")/valkey-benchmark
[[ $("$client" --help 2>&1) == *--duration* ]] || die "needs valkey-benchmark 9 or later next to valkey-server"
module=$(realpath -e "$build_dir/bench/slow_sync.so")
truncate -s 4096 "$work/disk"
slowed=(env "LD_PRELOAD=$module" "SLOW_SYNC=$work/disk")
"${slowed[@]}" "$root/scripts/lab" up 5 bench

# Valkey is on the same bridge. Like slotwire, it serves on CPU 0 and has its background threads on CPU 1.
lab_host_add swbench-aof 1
start "$work/valkey.log" ip netns exec swbench-aof "${slowed[@]}" "$valkey" --bind 10.77.0.11 --protected-mode no \
  --save "" --auto-aof-rewrite-percentage 0 --server-cpulist 0 --bio-cpulist 1 --dir "$work"
wait_ping 10.77.0.11 6379 lab exec

# shellcheck disable=SC2086  # a list
lab exec taskset -c 1 python3 -B "$root/bench/persistence/aof/measure.py" "$client" "$work/disk" "$rounds" "$duration" "$deep" $added_ms \
  > "$work/results"
python3 -B "$root/bench/persistence/aof/report.py" "$build_dir/aof.svg" < "$work/results"
