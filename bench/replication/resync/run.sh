# What a full resync costs the primary and its clients
#
# PART selects the measurement. DIRECTIVES adds to slotwire's. Values have SIZE bytes.
#
# rate     The write rate during a resync and a slow backup, and the duration and memory of a resync, next to Valkey.
#          MB lists the sizes of the data set, in random values. The primary, the replica and the clients share this
#          machine's CPUs. Limits and compression have their defaults. The plot goes to PLOT.
# cost     Time and memory of an uncompressed resync of KEYS keys, and the rate of REQUESTS writes with a replica.
# latency  COUNT single GETs during resyncs and BGSAVEs of KEYS keys, while CLIENTS other clients send GETs.
#
# cost and latency compare with Redis, and their replica discards its data.
. "$root/bench/lib/pair.sh"

sink=(taskset -c 1 python3 "$root/bench/lib/replica_sink.py")
declare -A result

part_rate() {
  local servers=(slotwire) valkey=$VALKEY
  export SLOTWIRE_EXTRA="repl-diskless-sync-delay 0;empty-primary-restart serve${DIRECTIVES:+;$DIRECTIVES}"
  find_valkey
  [ "$valkey" = no ] || servers+=(valkey)
  pair_lab_up
  for megabytes in $MB; do
    for server in "${servers[@]}"; do
      pair=()
      for i in 1 2; do "${server}_start" $i --repl-diskless-sync-delay 0; done
      lab exec python3 "$root/bench/replication/resync/measure.py" "${pair[0]}" "${pair[2]}" "${pair[1]}" \
        $((megabytes * 1000000 / (SIZE + 50))) "$SIZE" "$work/$megabytes-$server.json" |
        while read -r quantity value unit; do figure "${server}_${megabytes}mb_$quantity" "$value" "$unit"; done
      for i in 1 2; do "${server}_stop" $i; done
    done
  done
  python3 "$root/bench/replication/resync/plot.py" "$work"/*.json > "$PLOT"
  say "The plot is in $PLOT"
}

# on_both FUNCTION REDIS_OPTION...: calls the function for slotwire on TAP, and for Redis on a veth pair. It gets the
# server's name in $of, its address in $host, its process in $pid, the thread that serves in $thread, and in $at the
# command prefix for clients. The prefix is a program, because stop_last would not end the child of a function.
on_both() {
  export SLOTWIRE_EXTRA="repl-diskless-sync-delay 0;client-output-buffer-limit replica 0 0 0${DIRECTIVES:+;$DIRECTIVES}"
  lab up 1 bench
  of=node host=10.77.0.1 pid=$(lab node 1 pid) at=("$root/scripts/lab" exec)
  thread=$(lcore_thread "$pid")
  "$1"
  lab down
  redis_behind_veth --enable-debug-command yes --repl-diskless-sync-delay 0 --client-output-buffer-limit "replica 0 0 0" "${@:2}"
  of=redis host=10.78.0.1 pid=${started[-1]} thread=${started[-1]} at=(ip netns exec swbench-b)
  "$1"
}
cli() { "${at[@]}" redis-cli -h "$host" "$@"; }
info_field() { cli info | tr -d '\r' | sed -n "s/^$1://p"; }
cpu() { awk -v hz="$(getconf CLK_TCK)" '{print ($14 + $15 + $16 + $17) / hz}' "/proc/$pid/stat"; } # with children that have ended
per_gb() { awk -v b="$bytes" -v s="$1" 'BEGIN {printf "%.2f", s / b * 1e9}'; }

# Attaches a replica, which stays. Sets bytes and seconds of its resync, and extra_bytes to the peak growth of resident memory.
synchronise() {
  local before now
  before=$(rss "$pid") extra_bytes=0
  rm -f "$work/sync"
  start "$work/sync" "${at[@]}" "${sink[@]}" "$host" 6379 --stay
  until [ -s "$work/sync" ]; do
    now=$(($(rss "$pid") - before))
    [ "$now" -le "$extra_bytes" ] || extra_bytes=$now
    sleep 0.05
  done
  read -r bytes seconds < "$work/sync"
  say "  $of: $bytes bytes in $seconds s"
}

# A resync, writes with its replica, and a second resync under writes, all of which replace values. A child process of
# Redis has copies of the pages that its parent writes to.
measure_cost() {
  local bytes seconds extra_bytes data ran offset
  local sets=("${at[@]}" taskset -c 1 redis-benchmark -h "$host" -t set -r 100000 -d 32 -c 50 -P 16 -n)
  result[$of.alone]=$(redis_bench "${sets[@]}" "$REQUESTS")
  cli debug populate "$KEYS" key "$SIZE" > /dev/null
  cli config set rdbcompression no > /dev/null
  data=$(rss "$pid") ran=$(cpu)
  synchronise
  sleep 1
  result[$of.ran]=$(per_gb "$(awk -v a="$ran" -v b="$(cpu)" 'BEGIN {print b - a}')")
  result[$of.sync]=$(per_gb "$seconds")
  result[$of.memory]=$(awk -v a="$extra_bytes" -v b="$data" 'BEGIN {printf "%.1f", a * 100 / b}')
  result[$of.with]=$(redis_bench "${sets[@]}" "$REQUESTS")
  stop_last
  start "$work/load" "${sets[@]}" 1000000000
  sleep 1
  offset=$(info_field master_repl_offset)
  synchronise
  result[$of.loaded]=$(per_gb "$seconds")
  result[$of.fork]=$(info_field latest_fork_usec)
  result[$of.copied]=$(awk -v a="$extra_bytes" -v c="$(info_field rdb_last_cow_size)" -v o="$offset" \
    -v e="$(info_field master_repl_offset)" 'BEGIN {printf "%.0f", (a + c) * 100 / (e - o)}')
  stop_last; stop_last
}

to_redis() { ratio "${result[node.$1]}" "${result[redis.$1]}"; }
cost_row() { printf '%-34s %12s %12s %8s\n' "$1" "${result[node.$2]}" "${result[redis.$2]}" "$(to_redis "$2")"; }

part_cost() {
  on_both measure_cost
  printf '\n%-34s %12s %12s %8s\n' "" "slotwire" "Redis" "ratio"
  cost_row "full resync, s per GB" sync
  cost_row "  CPU time, s per GB" ran
  cost_row "  extra memory, % of RSS" memory
  cost_row "full resync under SETs, s per GB" loaded
  cost_row "  extra memory, % of bytes written" copied
  cost_row "fork, us" fork
  cost_row "SET -P 16 /s, no replica" alone
  cost_row "SET -P 16 /s, one replica" with
  say
  figure sync_ratio "$(to_redis sync)" x
  figure cpu_ratio "$(to_redis ran)" x
  figure memory "${result[node.memory]}" %
  figure loaded_ratio "$(to_redis loaded)" x
  figure loaded_memory "${result[node.copied]}" %
  figure redis_fork "${result[redis.fork]}" us
  figure with_replica "$(ratio "${result[node.with]}" "${result[node.alone]}")" x
  figure redis_with_replica "$(ratio "${result[redis.with]}" "${result[redis.alone]}")" x
}

# The background work of measure_latency, repeated until the probe has finished.
syncs() { until [ -e "$work/probed" ]; do "${at[@]}" "${sink[@]}" "$host" 6379; done; }
saves() { until [ -e "$work/probed" ]; do cli bgsave; sleep 0.1; done; }
nothing() { :; }

# The clients are on core 1, where the probe has priority.
measure_latency() {
  say "Measuring $of with $KEYS keys of $SIZE bytes ..."
  cli debug populate "$KEYS" key "$SIZE" > /dev/null
  start "$work/load" "${at[@]}" timeout 600 taskset -c 1 redis-benchmark -h "$host" -t get -r "$KEYS" -c "$CLIENTS" -n 1000000000
  for during in nothing syncs saves; do
    rm -f "$work/probed"
    "$during" > "$work/$during" 2>&1 &
    sleep 1
    result[$of-$during]=$("${at[@]}" taskset -c 1 chrt -f 50 "$build_dir/bench/slotwire-ping-probe" "get:$KEYS" "$host" 6379 "$COUNT" "$thread")
    touch "$work/probed"
    wait $!
  done
  stop_last
}

part_latency() {
  on_both measure_latency --bgsave_cpulist 1
  probe_table {node,redis}-{nothing,syncs,saves}
  for of in node redis; do
    read -r _ _ alone _ _ _ own _ <<< "${result[$of-nothing]}"
    for during in syncs saves; do
      read -r _ _ p999 _ _ _ own999 _ <<< "${result[$of-$during]}"
      figure "${of}_${during}_p999" "$(ratio "$p999" "$alone")" x
      figure "${of}_${during}_undisturbed_p999" "$(ratio "$own999" "$own")" x
    done
  done
}

[[ $PART = @(rate|cost|latency) ]] || die "PART must be rate, cost or latency, not '$PART'"
"part_$PART"
