#!/usr/bin/env bash
# How long values take over bad links of 40 ms, by CUBIC and by BBR: this node, its TCP in its simulator, redis-server by Linux's
# All meet the same model of the link (dataplane/tcp/testing/link_model.h): the simulator (this_…) in virtual time, the node on an
# AF_PACKET port (node_…) and the kernel (linux_…) in real time, by bench/link_relay.c. SERVERS leaves some of them out.
# A figure is the median of ten answers of each of at least 10 connections: fewer mislead, and are refused. Where SECONDS_EACH
# end before CONNECTIONS were there, or answers differ much, the median may still be off: +- says by how many ms (in 19 of 20
# cases), and ! marks a tenth and more. 1 MB over a line that loses at random takes 2 s: 10 connections need SECONDS_EACH=250.
# Behind the 95th percentile stands where it lies in 19 of 20 cases, and then the mean of later answers, which a line that loses
# at random tells sooner: its times are round trips, so one more or less moves a percentile a lot.
# CONTROLS are the congestion controls; SEED has the relay lose other frames.
# LINKS also knows long, a round trip of 300 ms with 1 % loss each way: for values of up to 100 KB, and SECONDS_EACH=100.
links=${LINKS:-clean reordering loss loss-in-runs tail-loss queue policer few-acks}
sizes=${SIZES:-14000 100000 1000000}
connections=${CONNECTIONS:-12}
seconds=${SECONDS_EACH:-20}
servers=${SERVERS:-this node linux}
controls=${CONTROLS:-cubic bbr}
seed=${SEED:-1}
connections_min=10
[ "$connections" -ge $connections_min ] || die "CONNECTIONS=$connections are too few for a median: at least $connections_min"
# shellcheck source=bench/lib.sh
. "$root/bench/lib.sh"
ninja -C "$build_dir" bench/tcp-links-bench bench/link-relay > "$work/build.log" || { cat "$work/build.log"; exit 1; }
# Relay, servers and clients sleep most of the time; when they wake, they go before what else the machine does.
chrt -r -p 5 $$ || say "without real-time priority a busy machine adds to the times"

kernels=()
for cc in $controls; do
  if grep -qw "$cc" /proc/sys/net/ipv4/tcp_available_congestion_control; then kernels+=("$cc"); else
    say "this kernel has no $cc (tcp_available_congestion_control)"
  fi
done

near=swbench-near-$$ far=swbench-far-$$ between=swbench-line-$$
# link_up LINK: the servers are at its near end, the client at the far one.
link_up() {
  namespaces=("$near" "$far" "$between")
  for ns in "${namespaces[@]}"; do ip netns add "$ns"; done
  start "$work/relay.log" ip netns exec "$between" "$build_dir/bench/link-relay" "$1" swlink0 swlink1 "$seed"
  for ((i = 0; i < 100; i++)); do grep -q ready "$work/relay.log" && break; sleep 0.05; done
  grep -q ready "$work/relay.log" || { cat "$work/relay.log"; die "the relay does not start"; }
  for i in 0 1; do
    local ns=${namespaces[$i]}
    ip -n "$between" link set "swlink$i" netns "$ns"
    ip -n "$ns" addr add "10.78.0.$((i + 1))/24" dev "swlink$i"
    ip -n "$ns" link set "swlink$i" up
    ip -n "$ns" link set lo up
  done
}

# linux_behind CC, node_behind CC: a server that uses CC, at the near end, and how it is reached there (local).
linux_behind() {
  # By the route: a namespace may not choose any of them as its default.
  ip -n "$near" route replace 10.78.0.0/24 dev swlink0 src 10.78.0.1 congctl "$1"
  ip netns exec "$near" sysctl -qw net.ipv4.tcp_no_metrics_save=1
  start "$work/redis.log" ip netns exec "$near" redis-server --port 6379 --bind 10.78.0.1 127.0.0.1 \
    --protected-mode no --save "" --appendonly no --dir "$work"
  wait_ping 127.0.0.1 6379 ip netns exec "$near"
  address=10.78.0.1 local=(ip netns exec "$near" redis-cli)
}

node_behind() {
  start "$work/node.log" ip netns exec "$near" "$node_binary" --nic af_packet:swlink0 --ip 10.78.0.3/24 --dir "$work" \
    --tcp-congestion-control "$1" --packet-buffers 8192 --save "" --unixsocket "$work/node.sock"
  address=10.78.0.3 local=(redis-cli -s "$work/node.sock")
  for ((i = 0; i < 400; i++)); do [ "$("${local[@]}" ping 2> /dev/null)" != PONG ] || return 0; sleep 0.05; done
  tail -5 "$work/node.log"
  die "the node does not answer"
}

# measure LINK KIND CC: the rows of a server.
measure() {
  link_up "$1"
  "$2_behind" "$3"
  for size in $sizes; do head -c "$size" /dev/zero | "${local[@]}" -x set "v$size" > "$work/set.log"; done
  for size in $sizes; do
    echo "$size $2_$3 $(ip netns exec "$far" python3 "$root/bench/tcp_links.py" "$address" 6379 "$size" \
      "$connections" "$seconds")" >> "$work/rows"
  done
  apart
}

apart() {
  stop_last
  stop_last
  for ns in "${namespaces[@]}"; do ip netns del "$ns"; done
  namespaces=()
}

# doubtful LATER OFF: whether a median may be off by a tenth.
doubtful() { [ $((10 * ${2:-0})) -ge "$1" ]; }

printf '\n%-14s%9s  %-12s%9s%9s%6s%9s  %-15s%s\n' link bytes TCP first later +- p95 'its bounds' mean
for link in $links; do
  : > "$work/rows"
  for kind in $servers; do
    case $kind in
      this) for size in $sizes; do for cc in $controls; do
        echo "$size this_$cc $(chrt -o 0 "$build_dir/bench/tcp-links-bench" "$link" "$size" "$cc")" >> "$work/rows"
      done; done ;;
      node) for cc in $controls; do measure "$link" node "$cc"; done ;;
      linux) for cc in "${kernels[@]}"; do measure "$link" linux "$cc"; done ;;
      *) die "SERVERS: this, node or linux, not $kind" ;;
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
