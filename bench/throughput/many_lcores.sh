# Scripts and PUBLISH against plain INCR, on a node with more lcores than CPUs
#
# Most lcores are descheduled at any moment, so a command that waits for other lcores becomes much slower than INCR.
# The node has an af_packet port, because a TAP port has at most four queues.

lcores=$LCORES rounds=$ROUNDS requests=$REQUESTS connections=$CONNECTIONS pipeline=$PIPELINE
near=swbench-near-$$ far=swbench-far-$$
rows=(incr script tagged-script publish)

# rate ROW: prints the requests per second of one redis-benchmark run.
rate() {
  local command result
  case $1 in
    incr) command=(INCR n:__rand_int__) ;;
    script) command=(EVAL "return redis.call('INCR', KEYS[1])" 1 n:__rand_int__) ;;
    tagged-script) command=(EVAL "return redis.call('INCR', KEYS[1] .. ':id')" 1 '{q:__rand_int__}') ;;
    publish) command=(PUBLISH news:__rand_int__ hello) ;;
  esac
  result=$(ip netns exec "$far" redis-benchmark -h 10.79.0.1 -c "$connections" -P "$pipeline" -r 10000 -n "$requests" \
    --csv "${command[@]}" 2> /dev/null | tail -1 | awk -F '","' '{print $2}')
  [[ $result =~ ^[0-9.]+$ ]] || die "redis-benchmark failed: $(tail -n 3 "$work/log")"
  echo "$result"
}

namespace_add "$near" "$far"
ip link add sw0 netns "$near" type veth peer name sw1 netns "$far"
ip -n "$far" link set sw1 gso_max_segs 1 up
ip -n "$far" addr add 10.79.0.254/24 dev sw1
ip -n "$near" link set sw0 up
start "$work/log" ip netns exec "$near" "$node_binary" --dir "$work" --save '' --protected-mode no \
  --nic af_packet:sw0 --ip 10.79.0.1/24 --lcores "$lcores"
wait_ping 10.79.0.1 6379 ip netns exec "$far"

for ((round = 0; round < rounds; round++)); do
  for row in "${rows[@]}"; do
    result=$(rate "$row")
    [ "$row" != incr ] || plain=$result
    echo "$result" >> "$work/$row"
    printf '%s\n' "$(ratio "$result" "$plain")" >> "$work/$row.ratio"
  done
done
for row in "${rows[@]}"; do
  figure "$row" "$(median < "$work/$row")" req/s
  [ "$row" = incr ] || figure "ratio_$row" "$(median < "$work/$row.ratio")" x
done
