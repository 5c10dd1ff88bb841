# PING latency while another client runs commands on values of a million elements, for slotwire and Redis

elements=$ELEMENTS

say "Measuring slotwire on TAP, $elements elements ..."
lab up 1 standalone
lab exec taskset -c 1 python3 "$root/bench/latency/longwork/measure.py" 10.77.0.1 6379 "$elements" > "$work/node"
lab down

say "Measuring Redis on a veth pair ..."
redis_behind_veth
ip netns exec swbench-b taskset -c 1 python3 "$root/bench/latency/longwork/measure.py" 10.78.0.1 6379 "$elements" > "$work/redis"

printf '\n%-12s %44s   %31s\n' "" "slotwire: time  PING p99    max   long loops" "Redis: time  PING p99    max"
while read -r command took pings p50 p99 max long && read -r _ rtook _ rp50 rp99 rmax _ <&3; do
  printf '%-12s %12s ms %5s us %6s us %6s of 1000   %8s ms %6s us %7s us\n' "$command" "$took" "$p99" "$max" "$long" \
    "$rtook" "$rp99" "$rmax"
  lower=${command,,}
  figures+=("node_${lower}_ping_p99 $p99 us" "node_${lower}_ping_max $max us" "node_${lower}_took $took ms"
            "node_${lower}_long_rounds $long per_thousand"
            "redis_${lower}_ping_p99 $rp99 us" "redis_${lower}_ping_max $rmax us" "redis_${lower}_took $rtook ms")
done < "$work/node" 3< "$work/redis"
say
# shellcheck disable=SC2086  # three words each
for f in "${figures[@]}"; do figure $f; done
