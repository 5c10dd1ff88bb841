# GET response time over bad links with a 40 ms RTT, with CUBIC and BBR: slotwire, its TCP simulator, and Redis on Linux
# All servers use the same link model (dataplane/tcp/testing/link_model.h). The simulator (rows this_*) runs in virtual
# time. slotwire on an AF_PACKET port (node_*) and Redis (linux_*) run in real time, through bench/lib/link_relay.c.
#
# Columns, in milliseconds:
#   first     median of each connection's first reply, including the handshake
#   later     median of the ten later replies of all connections
#   +-        half of that median's 95% confidence interval; "!" marks a row where it is 10% of the median or more
#   p95       95th percentile of the later replies, followed by its 95% confidence interval
#   mean      mean of the later replies; under random loss it converges faster than the percentiles, which move in
#             steps of one RTT
#
# CONNECTIONS must be at least 10, but a row stops early after SECONDS_EACH. A 1 MB reply takes 2 s under random loss,
# so 10 connections need SECONDS_EACH=250. CONTROLS selects the congestion controls, SERVERS the servers, and SEED the
# packets that the relay drops. LINKS also accepts "long" (300 ms RTT, 1% loss in each direction), for values of up to
# 100 KB with SECONDS_EACH=100.
links=$LINKS sizes=$SIZES connections=$CONNECTIONS seconds=$SECONDS_EACH servers=$SERVERS controls=$CONTROLS seed=$SEED
connections_min=10
[ "$connections" -ge $connections_min ] || die "CONNECTIONS=$connections is too low for a reliable median; use at least $connections_min"
# The relay, servers and clients mostly sleep. Real-time priority keeps other load from delaying their wake-ups.
chrt -r -p 5 $$ || say "without real-time priority other load on this machine inflates the times"

kernels=()
for cc in $controls; do
  if grep -qw "$cc" /proc/sys/net/ipv4/tcp_available_congestion_control; then kernels+=("$cc"); else
    say "this kernel has no $cc (tcp_available_congestion_control)"
  fi
done

near=swbench-near-$$ far=swbench-far-$$
# link_up LINK: the servers are at its near end, the client at the far one.
link_up() {
  relay_between "$near" "$far" "$1" swlink "$seed"
  ip -n "$near" addr add 10.78.0.1/24 dev swlink0
  ip -n "$far" addr add 10.78.0.2/24 dev swlink1
}

# linux_start CC, node_start CC: start a server with that congestion control at the near end; set address and local.
linux_start() {
  # Set on the route, because a namespace may not be allowed to make every algorithm its default.
  ip -n "$near" route replace 10.78.0.0/24 dev swlink0 src 10.78.0.1 congctl "$1"
  ip netns exec "$near" sysctl -qw net.ipv4.tcp_no_metrics_save=1
  start "$work/redis.log" ip netns exec "$near" redis-server --port 6379 --bind 10.78.0.1 127.0.0.1 \
    --protected-mode no --save "" --appendonly no --dir "$work"
  wait_ping 127.0.0.1 6379 ip netns exec "$near"
  address=10.78.0.1 local=(ip netns exec "$near" redis-cli)
}

node_start() {
  start "$work/node.log" ip netns exec "$near" "$node_binary" --nic af_packet:swlink0 --ip 10.78.0.3/24 --dir "$work" \
    --protected-mode no --tcp-congestion-control "$1" --packet-buffers 8192 --save "" --unixsocket "$work/node.sock"
  address=10.78.0.3 local=(redis-cli -s "$work/node.sock")
  for ((i = 0; i < 400; i++)); do [ "$("${local[@]}" ping 2> /dev/null)" != PONG ] || return 0; sleep 0.05; done
  tail -5 "$work/node.log"
  die "the node does not reply to PING"
}

# measure LINK KIND CC: appends one row per value size.
measure() {
  link_up "$1"
  "$2_start" "$3"
  for size in $sizes; do head -c "$size" /dev/zero | "${local[@]}" -x set "v$size" > "$work/set.log"; done
  for size in $sizes; do
    echo "$size $2_$3 $(ip netns exec "$far" python3 "$root/bench/network/tcp_links/client.py" "$address" 6379 "$size" \
      "$connections" "$seconds")" >> "$work/rows"
  done
  link_down
}

link_down() {
  stop_last
  stop_last
  namespaces_delete
}

# doubtful MEDIAN ERROR: succeeds if the error is at least 10% of the median.
doubtful() { [ $((10 * ${2:-0})) -ge "$1" ]; }

printf '\n%-14s%9s  %-12s%9s%9s%6s%9s  %-15s%s\n' link bytes TCP first later +- p95 'p95 interval' mean
for link in $links; do
  : > "$work/rows"
  for kind in $servers; do
    case $kind in
      this) for size in $sizes; do for cc in $controls; do
        echo "$size this_$cc $(chrt -o 0 "$build_dir/bench/tcp-links-bench" "$link" "$size" "$cc")" >> "$work/rows"
      done; done ;;
      node) for cc in $controls; do measure "$link" node "$cc"; done ;;
      linux) for cc in "${kernels[@]}"; do measure "$link" linux "$cc"; done ;;
      *) die "unknown server '$kind' in SERVERS; use this, node or linux" ;;
    esac
  done
  sort -sn "$work/rows" | while read -r size tcp first later p95 off low high mean mean_off; do
    mark=''
    if doubtful "$later" "$off"; then mark='  !'; fi
    printf '%-14s%9s  %-12s%9s%9s%6s%9s  %-15s%s%s\n' "$link" "$size" "$tcp" "$first" "$later" "$off" "$p95" \
      "${low:+$low to $high}" "${mean:+$mean +- $mean_off}" "$mark"
    figure "${link}_${size}_${tcp}" "$later" ms >> "$work/figures"
  done
done
echo
cat "$work/figures"
