# GET latency under load during a full resync and during BGSAVE, for slotwire and Redis

keys=$KEYS size=$SIZE count=$COUNT clients=$CLIENTS
export SLOTWIRE_EXTRA="repl-diskless-sync-delay 0;client-output-buffer-limit replica 0 0 0"

# One after the other until the probe has done.
syncs() { until [ -e "$work/probed" ]; do "$@" taskset -c 1 python3 "$root/bench/lib/replica_sink.py" "$host" 6379; done; }
saves() { until [ -e "$work/probed" ]; do "$@" redis-cli -h "$host" bgsave; sleep 0.1; done; }
nothing() { :; }

# measure OF ADDRESS THREAD PREFIX...: the clients are on core 1, the probe ahead of the others.
measure() {
  local of=$1 host=$2 thread=$3 during; shift 3
  "$@" redis-cli -h "$host" debug populate "$keys" key "$size" > /dev/null
  start "$work/load" "$@" timeout 600 taskset -c 1 redis-benchmark -h "$host" -t get -r "$keys" -c "$clients" -n 1000000000
  for during in nothing syncs saves; do
    rm -f "$work/probed"
    "$during" "$@" > "$work/$during" 2>&1 &
    sleep 1
    result[$of-$during]=$("$@" taskset -c 1 chrt -f 50 "$build_dir/bench/slotwire-ping-probe" "get:$keys" "$host" 6379 "$count" "$thread")
    touch "$work/probed"
    wait $!
  done
  stop_last
}
declare -A result

say "Measuring slotwire on TAP, $keys keys of $size bytes ..."
lab up 1 bench
measure node 10.77.0.1 "$(grep -l rte-worker "/proc/$(lab node 1 pid)/task/"*/comm | head -1 | cut -d/ -f5)" lab exec
lab down

say "Measuring Redis on a veth pair, with its child processes on core 1 ..."
redis_behind_veth --enable-debug-command yes --repl-diskless-sync-delay 0 --client-output-buffer-limit "replica 0 0 0" \
  --bgsave_cpulist 1
measure redis 10.78.0.1 "${started[-1]}" ip netns exec swbench-b

say
say "Latency in us. Left: all requests. Right: requests during which the server thread was not preempted, and their share."
row='%-14s %8s %8s %8s %8s   %8s %8s %8s %8s %4s%%\n'
# shellcheck disable=SC2059  # one format for all rows
printf "$row" "" p50 p99 p99.9 max p50 p99 p99.9 max ""
for k in node-nothing node-syncs node-saves redis-nothing redis-syncs redis-saves; do
  # shellcheck disable=SC2086,SC2059  # nine words
  printf "$row" "$k" ${result[$k]}
done
say
for of in node redis; do
  read -r _ _ alone _ _ _ own _ <<< "${result[$of-nothing]}"
  for during in syncs saves; do
    read -r _ _ p999 _ _ _ own999 _ <<< "${result[$of-$during]}"
    figure "${of}_${during}_p999" "$(ratio "$p999" "$alone")" x
    figure "${of}_${during}_undisturbed_p999" "$(ratio "$own999" "$own")" x
  done
done
