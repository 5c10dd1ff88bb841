# Cost of a full resync and of writes with a replica attached, compared with Redis; the replica discards its data

keys=$KEYS size=$SIZE requests=$REQUESTS
export SLOTWIRE_EXTRA="repl-diskless-sync-delay 0;client-output-buffer-limit replica 0 0 0"

declare -A got
rss() { awk '/^VmRSS/ {print $2}' "/proc/$1/status"; }
cpu() { awk -v hz="$(getconf CLK_TCK)" '{print ($14 + $15 + $16 + $17) / hz}' "/proc/$1/stat"; } # with children that have ended

# synchronise PID PREFIX...: sets bytes and seconds, and what of resident memory it took at most. The replica stays.
synchronise() {
  local pid=$1 before now; shift
  before=$(rss "$pid") extra_kb=0
  rm -f "$work/sync"
  start "$work/sync" "$@" taskset -c 1 python3 "$root/bench/lib/replica_sink.py" "$host" "$port" --stay
  until [ -s "$work/sync" ]; do
    now=$(($(rss "$pid") - before))
    [ "$now" -le $extra_kb ] || extra_kb=$now
    sleep 0.05
  done
  read -r bytes seconds < "$work/sync"
}
per_gb() { awk -v b="$bytes" -v s="$1" 'BEGIN {printf "%.2f", s / b * 1e9}'; }
told() { "${@:2}" redis-cli -h "$host" -p "$port" info | tr -d '\r' | sed -n "s/^$1://p"; }

# measure NAME PID HOST PORT PREFIX...: a synchronisation, writes with its replica, and one more under writes, all of which
# replace values. A child of Redis has copies of what its parent writes to.
measure() {
  local name=$1 pid=$2 host=$3 port=$4 bytes seconds extra_kb data ran offset; shift 4
  local sets=(taskset -c 1 redis-benchmark -h "$host" -p "$port" -t set -r 100000 -d 32 -c 50 -P 16 -n)
  got[$name.alone]=$(redis_bench "$@" "${sets[@]}" "$requests")
  "$@" redis-cli -h "$host" -p "$port" debug populate "$keys" key "$size" > /dev/null
  "$@" redis-cli -h "$host" -p "$port" config set rdbcompression no > /dev/null
  data=$(rss "$pid") ran=$(cpu "$pid")
  synchronise "$pid" "$@"
  sleep 1
  got[$name.ran]=$(per_gb "$(awk -v a="$ran" -v b="$(cpu "$pid")" 'BEGIN {print b - a}')")
  say "  $name: $bytes bytes in $seconds s"
  got[$name.sync]=$(per_gb "$seconds")
  got[$name.memory]=$(awk -v a="$extra_kb" -v b="$data" 'BEGIN {printf "%.1f", a * 100 / b}')
  got[$name.with]=$(redis_bench "$@" "${sets[@]}" "$requests")
  stop_last
  start "$work/load" "$@" "${sets[@]}" 1000000000
  sleep 1
  offset=$(told master_repl_offset "$@")
  synchronise "$pid" "$@"
  say "  $name under writes: $bytes bytes in $seconds s"
  got[$name.loaded]=$(per_gb "$seconds")
  got[$name.fork]=$(told latest_fork_usec "$@")
  got[$name.copied]=$(awk -v a="$extra_kb" -v c="$(told rdb_last_cow_size "$@")" -v o="$offset" \
    -v e="$(told master_repl_offset "$@")" 'BEGIN {printf "%.0f", (a * 1024 + c) * 100 / (e - o)}')
  stop_last; stop_last
}

lab up 1 bench
measure node "$(lab node 1 pid)" 10.77.0.1 6379 lab exec
lab down

redis_behind_veth --enable-debug-command yes --repl-diskless-sync-delay 0 --client-output-buffer-limit "replica 0 0 0"
measure redis "${started[-1]}" 10.78.0.1 6379 ip netns exec swbench-b

printf '\n%-34s %12s %12s %8s\n' "" "slotwire" "Redis" "ratio"
row() { printf '%-34s %12s %12s %8s\n' "$1" "${got[node.$2]}" "${got[redis.$2]}" "$(ratio "${got[node.$2]}" "${got[redis.$2]}")"; }
row "full resync, s per GB" sync
row "  CPU time, s per GB" ran
row "  extra memory, % of RSS" memory
row "full resync under SETs, s per GB" loaded
row "  extra memory, % of bytes written" copied
row "fork, us" fork
row "SET -P 16 /s, no replica" alone
row "SET -P 16 /s, one replica" with
say
figure sync_ratio "$(ratio "${got[node.sync]}" "${got[redis.sync]}")" x
figure cpu_ratio "$(ratio "${got[node.ran]}" "${got[redis.ran]}")" x
figure memory "${got[node.memory]}" %
figure loaded_ratio "$(ratio "${got[node.loaded]}" "${got[redis.loaded]}")" x
figure loaded_memory "${got[node.copied]}" %
figure redis_fork "${got[redis.fork]}" us
figure with_replica "$(ratio "${got[node.with]}" "${got[node.alone]}")" x
figure redis_with_replica "$(ratio "${got[redis.with]}" "${got[redis.alone]}")" x
