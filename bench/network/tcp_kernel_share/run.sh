# slotwire's share of a bottleneck link against a Linux TCP flow, with Linux against Linux as the control
# Both senders use the same congestion control and send through bench/lib/link_relay.c. The result depends on the kernel
# version and on timing. Use an even number of rounds, because the flow that starts first has an advantage.
# NODE selects another slotwire binary.
link=$LINK controls=$CONTROLS servers=$SERVERS rounds=$ROUNDS seconds=$ROUND_SECONDS node=$NODE

near=swshare-near-$$ far=swshare-far-$$

# link_up CONTROL: the servers are in the namespace $near, the client is in $far.
link_up() {
  relay_between "$near" "$far" "$link" sw 1
  ip -n "$near" addr add 10.88.0.2/24 dev sw0
  ip -n "$far" addr add 10.88.0.254/24 dev sw1
  ip -n "$near" route replace 10.88.0.0/24 dev sw0 src 10.88.0.2 congctl "$1"
  # Otherwise the kernel starts each connection with the threshold that the previous one ended with.
  ip netns exec "$near" sysctl -qw net.ipv4.tcp_no_metrics_save=1
}

redis() {
  start "$work/redis-$1.log" ip netns exec "$near" redis-server --bind "$1" --protected-mode no --save "" --dir "$work"
}

# measure CONTROL SERVER: SERVER at 10.88.0.1 competes with a redis-server at 10.88.0.2.
measure() {
  link_up "$1"
  redis 10.88.0.2
  if [ "$2" = node ]; then
    start "$work/node.log" ip netns exec "$near" "$node" --nic af_packet:sw0 --ip 10.88.0.1/24 --dir "$work" --save "" \
      --protected-mode no --packet-buffers 8192 --tcp-congestion-control "$1"
  else
    ip -n "$near" addr add 10.88.0.1/32 dev sw0
    redis 10.88.0.1
  fi
  wait_ping 10.88.0.1 6379 ip netns exec "$far"
  ip netns exec "$far" python3 "$root/bench/network/tcp_kernel_share/client.py" 10.88.0.1 10.88.0.2 "$rounds" "$seconds" > "$work/shares"
  local mean
  mean=$(awk '{sum += $1} END {printf "%.0f", sum / NR}' "$work/shares")
  printf '%-7s%-7s%7s  %s\n' "$1" "$2" "$mean" "$(paste -sd ' ' "$work/shares")"
  figure "$1_$2_share" "$mean" % >> "$work/figures"
  for _ in 1 2 3; do stop_last; done
  namespaces_delete
}

# A late wake-up of the relay costs one flow or the other a burst of packets.
chrt -r -p 5 $$ || say "without real-time priority, other load on this machine affects the result"
say "Linux $(uname -r)"
printf '%-7s%-7s%7s  %s\n' TCP server 'mean %' 'each round'
: > "$work/figures"
for control in $controls; do
  grep -qw "$control" /proc/sys/net/ipv4/tcp_available_congestion_control ||
    { say "this kernel has no $control: modprobe tcp_$control"; continue; }
  for server in $servers; do measure "$control" "$server"; done
done
cat "$work/figures"
