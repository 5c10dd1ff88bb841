#!/usr/bin/env bash
# GET and SET throughput through the kernel: slotwire on TAP, Redis on veth, with the same client and one core each
. "$root/bench/lib.sh"

requests=${REQUESTS:-300000}
export SLOTWIRE_LAB=bench-tap
lab() { "$root/scripts/lab" "$@"; }
trap 'lab down; bench_end' EXIT

say "Measuring slotwire on TAP ..."
lab up 1 bench
declare -A node redis
measure() { # array prefix...
  local -n out=$1; shift
  for test in get set; do
    for p in 1 16; do
      out[$test$p]=$(redis_bench "$@" -t $test -c 50 -r 100000 -d 32 -P $p -n $((requests * (p == 1 ? 1 : 6))))
      say "  $test -P $p: ${out[$test$p]}"
    done
  done
}
lab exec taskset -c 1 redis-benchmark -h 10.77.0.1 -t set -n 300000 -r 100000 -P 16 -d 32 -q > /dev/null
measure node lab exec taskset -c 1 redis-benchmark -h 10.77.0.1
lab down

say "Measuring Redis on a veth pair ..."
redis_behind_veth
ip netns exec swbench-b taskset -c 1 redis-benchmark -h 10.78.0.1 -t set -n 300000 -r 100000 -P 16 -d 32 -q > /dev/null
measure redis ip netns exec swbench-b taskset -c 1 redis-benchmark -h 10.78.0.1

printf '\n%-12s %14s %14s %8s\n' "requests/s" "slotwire" "Redis" "ratio"
for k in get1 get16 set1 set16; do
  printf '%-12s %14.0f %14.0f %8s\n' "$k" "${node[$k]}" "${redis[$k]}" "$(ratio "${node[$k]}" "${redis[$k]}")"
done
say
for k in get1 get16 set1 set16; do
  figure "node_$k" "${node[$k]}" req/s
  figure "redis_$k" "${redis[$k]}" req/s
  figure "ratio_$k" "$(ratio "${node[$k]}" "${redis[$k]}")" x
done
