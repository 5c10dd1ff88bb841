# TLS 1.3 compared with Redis: GET cost, handshake rate and its effect on other clients, memory per idle connection
# ROUNDS=0 skips the in-process rows.

requests=$REQUESTS new=$NEW idle=$IDLE rounds=$ROUNDS
"$root/tests/lib/certificates" "$work/tls"
files=(tls-cert-file "$work/tls/node.crt" tls-key-file "$work/tls/node.key" tls-ca-cert-file "$work/tls/ca.crt")
client=(--tls --cacert "$work/tls/ca.crt" --cert "$work/tls/client.crt" --key "$work/tls/client.key" -p 7000)
export SLOTWIRE_EXTRA="tls-port 7000;idle adaptive;maxclients 20000"
for ((i = 0; i < ${#files[@]}; i += 2)); do SLOTWIRE_EXTRA+=";${files[i]} ${files[i + 1]}"; done
declare -A result

benchmark=(timeout 600 taskset -c 1 redis-benchmark "${client[@]}" -d 32 -r 100000)

# lcore_of PID: prints the thread ID of a node's first lcore, or nothing for Redis.
lcore_of() {
  local threads
  [ "$(cat "/proc/$1/comm")" != redis-server ] || return 0
  threads=$(grep -l rte-worker "/proc/$1/task/"*/comm) || die "process $1 has no lcore"
  cut -d/ -f5 <<< "$threads" | sort -n | sed -n 1p # the oldest of that name
}
# spent PID ADDRESS PREFIX...: prints the CPU nanoseconds of the lcore and of the other threads, the seconds that the
# lcore was busy, and the system's uptime.
spent() {
  local pid=$1 address=$2 lcore busy; shift 2
  lcore=$(lcore_of "$pid")
  busy=$("$@" redis-cli -h "$address" info slotwire | tr -d '\r' |
    awk -F: '/^tsc_hz/ {hz = $2} /^lcore_busy_cycles/ {busy = $2} END {print hz ? busy / hz : 0}')
  awk -v lcore="/task/${lcore:-none}/" '{if (index(FILENAME, lcore)) a = $1; else b += $1} END {printf "%.0f %.0f ", a, b}' \
    "/proc/$pid/task/"*/schedstat
  echo "$busy $(cut -d' ' -f1 /proc/uptime)"
}
# between BEFORE AFTER COUNT: prints the CPU microseconds per operation. A polling lcore uses CPU time while idle, so
# its time is capped at its busy time.
between() {
  awk -v a="$1" -v b="$2" -v n="$3" 'BEGIN {
    split(a, x, " "); split(b, y, " ")
    lcore = y[1] - x[1]; busy = (y[3] - x[3]) * 1e9
    printf "%.2f\n", ((busy > 0 && busy < lcore ? busy : lcore) + y[2] - x[2]) / 1000 / n}'
}

# ---- GET without the kernel: the in-process benchmark, interleaved with Redis on loopback ----

measure_alone() { # PID
  local pid=$1 pipeline before count in_redis=(ip netns exec swbench-a)
  ip -n swbench-a link set lo up
  for ((i = 0; i < rounds; i++)); do
    taskset -c 0 "$build_dir/bench/engine/engine-bench" --tls "$work/tls" --mix get --keys 100000 --rounds 5 >> "$work/engine"
    for pipeline in 1 16; do
      count=$((requests / rounds / (pipeline == 1 ? 10 : 1)))
      before=$(spent "$pid" 10.78.0.1 "${in_redis[@]}")
      "${in_redis[@]}" "${benchmark[@]}" -h 10.78.0.1 -t get -c 50 -P $pipeline -n $count -q > /dev/null
      between "$before" "$(spent "$pid" 10.78.0.1 "${in_redis[@]}")" $count >> "$work/redis-$pipeline"
    done
  done
  for pipeline in 1 16; do
    result[node-own$pipeline]=$(awk -v p=$pipeline '$3 == p {printf "%.2f\n", ($5 - $6) / $7}' "$work/engine" | median)
    result[redis-own$pipeline]=$(median < "$work/redis-$pipeline")
  done
}

# ---- through the kernel: TAP for slotwire, a veth pair for Redis ----

measure_get() { # OF PID ADDRESS PREFIX...
  local of=$1 pid=$2 address=$3 before pipeline count; shift 3
  for pipeline in 1 16; do
    count=$((pipeline == 1 ? requests / 10 : requests))
    before=$(spent "$pid" "$address" "$@")
    result[$of-get$pipeline]=$(redis_bench "$@" "${benchmark[@]}" -h "$address" -t get -c 50 -P $pipeline -n $count)
    result[$of-us$pipeline]=$(between "$before" "$(spent "$pid" "$address" "$@")" $count)
  done
}

# Measures the handshake rate, and a plaintext client's p99 PING latency with and without handshakes at full rate.
measure_new() { # OF PID ADDRESS PREFIX...
  local of=$1 pid=$2 address=$3 before thread; shift 3
  local load=("$@" taskset -c 1 "$build_dir/bench/slotwire-tls-load" "$address" 7000 "$work/tls")
  thread=$(lcore_of "$pid")
  local probe=("$@" taskset -c 1 chrt -f 50 "$build_dir/bench/slotwire-ping-probe" client "$address" 6379 1000)
  probe+=("${thread:-$pid}")
  read -r _ "result[$of-ping]" _ < <("${probe[@]}")
  before=$(spent "$pid" "$address" "$@")
  result[$of-new]=$("${load[@]}" new "$new" 20 | awk '{printf "%.0f", $2 / $3}')
  result[$of-newus]=$(between "$before" "$(spent "$pid" "$address" "$@")" "$new")
  start "$work/load-$of" "${load[@]}" new 10000000 20
  sleep 1
  read -r _ "result[$of-storm]" _ < <("${probe[@]}")
  kill -0 "${started[-1]}" || die "$(cat "$work/load-$of")"
  stop_last
}

measure_idle() { # OF PID ADDRESS PREFIX...
  local of=$1 pid=$2 address=$3 before holder; shift 3
  before=$(rss "$pid")
  start "$work/hold-$of" "$@" "$build_dir/bench/slotwire-tls-load" "$address" 7000 "$work/tls" hold "$idle" 50
  holder=$!
  until grep -q "^done" "$work/hold-$of"; do kill -0 "$holder" || die "$(cat "$work/hold-$of")"; sleep 0.2; done
  result[$of-idle]=$((($(rss "$pid") - before) / idle))
  stop_last
}

measure() { # OF PID ADDRESS PREFIX...
  "${@:4}" "${benchmark[@]}" -h "$3" -t set -n 200000 -P 16 -q > /dev/null
  measure_get "$@"
  measure_new "$@"
  measure_idle "$@"
}

say "Measuring Redis on a veth pair ..."
redis_behind_veth --tls-port 7000 --maxclients 20000 "${files[@]/#tls-/--tls-}"
redis=${started[-1]}
measure redis "$redis" 10.78.0.1 ip netns exec swbench-b
if ((rounds > 0)); then
  say "Measuring Redis on loopback and slotwire in-process, interleaved ..."
  measure_alone "$redis"
fi
stop_last

say "Measuring slotwire on TAP ..."
lab up 1 bench
# A function would run in a subshell, and stop_last would end only that and not the load.
measure node "$(lab node 1 pid)" 10.77.0.1 "$root/scripts/lab" exec
lab down

printf '\n%-60s %10s %10s %7s\n' "" "slotwire" "Redis" "ratio"
figures=()
row() { # NAME UNIT TEXT; less is better for times and memory
  local node=${result[node-$1]} redis=${result[redis-$1]} better
  [[ $2 == */s ]] && better=$(ratio "$node" "$redis") || better=$(ratio "$redis" "$node")
  printf '%-60s %10s %10s %7s\n' "$3" "$node" "$redis" "$better"
  figures+=("node_$1 $node $2" "redis_$1 $redis $2" "ratio_$1 $better x")
}
if ((rounds > 0)); then
  row own1 us "GET, pipeline 1: CPU us (in-process; Redis on loopback)"
  row own16 us "GET, pipeline 16: CPU us (in-process; Redis on loopback)"
fi
row get1 req/s "GET per second, pipeline 1 (TAP; Redis on veth)"
row us1 us "  server CPU time per operation, us"
row get16 req/s "GET per second, pipeline 16"
row us16 us "  server CPU time per operation, us"
row new conn/s "new connections per second"
row newus us "  server CPU time per operation, us"
row ping us "another client's PING, 99th percentile, us"
row storm us "  during handshakes at full rate"
row idle bytes "memory of an idle connection, bytes"
say
# shellcheck disable=SC2086  # three words
for f in "${figures[@]}"; do figure $f; done
