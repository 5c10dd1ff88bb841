#!/usr/bin/env bash
# SET throughput with each appendfsync policy: slotwire on TAP, Redis on veth, with the same client, disk and core
. "$root/bench/lib.sh"

requests=${REQUESTS:-100000}
export SLOTWIRE_LAB=bench-aof
lab() { "$root/scripts/lab" "$@"; }
trap 'lab down; bench_end' EXIT
modes=(off no everysec always)

# Both are told by CONFIG SET; the file is there when nothing is written anew any more.
turn() { # mode prefix...
  local mode=$1; shift
  if [ "$mode" = off ]; then "$@" config set appendonly no > /dev/null; return; fi
  "$@" config set appendfsync "$mode" appendonly yes > /dev/null
  until "$@" info persistence | grep -q '^aof_rewrite_in_progress:0'; do sleep 0.1; done
}
measure() { # array host prefix...
  local -n out=$1; local host=$2; shift 2
  for mode in "${modes[@]}"; do
    turn "$mode" "$@" redis-cli -h "$host"
    for p in 1 16; do
      out[$mode$p]=$(redis_bench "$@" taskset -c 1 redis-benchmark -h "$host" -t set -c 50 -r 100000 -d 32 -P $p \
        -n $((requests * (p == 1 ? 1 : 6))))
      say "  appendfsync $mode, -P $p: ${out[$mode$p]}"
    done
  done
}

say "Measuring slotwire on TAP ..."
declare -A node redis
SLOTWIRE_EXTRA="save \"\"" lab up 1 bench
measure node 10.77.0.1 lab exec
lab down

say "Measuring Redis on a veth pair ..."
redis_behind_veth
measure redis 10.78.0.1 ip netns exec swbench-b

printf '\n%-22s %14s %14s %8s\n' "SET/s by appendfsync" "slotwire" "Redis" "ratio"
for mode in "${modes[@]}"; do
  for p in 1 16; do
    k=$mode$p
    printf '%-22s %14.0f %14.0f %8s\n' "$mode, pipeline $p" "${node[$k]}" "${redis[$k]}" \
      "$(ratio "${node[$k]}" "${redis[$k]}")"
  done
done
say
for mode in "${modes[@]}"; do
  for p in 1 16; do figure "ratio_$mode$p" "$(ratio "${node[$mode$p]}" "${redis[$mode$p]}")" x; done
done
