# Transfer time of large values and full resyncs over high-latency links, for slotwire and Redis
# The measured server is at one end of bench/lib/link_relay.c; a client and another redis-server are at the other end.
# Times are in milliseconds. NODE selects another slotwire binary.
links=$LINKS megabytes=$MEGABYTES servers=$SERVERS node=$NODE

near=swlong-near-$$ far=swlong-far-$$
at_far=(ip netns exec "$far")

path_up() {
  relay_between "$near" "$far" "$1" swlong 1
  ip -n "$near" addr add 10.79.0.1/24 dev swlong0
  ip -n "$far" addr add 10.79.0.2/24 dev swlong1
}

# redis NAME NAMESPACE ADDRESS: starts a redis-server, which also listens on the unix socket NAME.sock.
redis() {
  mkdir -p "$work/$1"
  start "$work/$1.log" ip netns exec "$2" redis-server --port 6379 --bind "$3" --protected-mode no --save "" --appendonly no \
    --repl-diskless-sync-delay 0 --unixsocket "$work/$1.sock" --dir "$work/$1"
}

node() {
  mkdir -p "$work/$1"
  start "$work/$1.log" ip netns exec "$2" "$node" --nic af_packet:swlong0 --ip 10.79.0.3/24 --dir "$work/$1" \
    --protected-mode no --save "" --repl-diskless-sync-delay 0 --unixsocket "$work/$1.sock"
}

wait_ready() { for ((i = 0; i < 400; i++)); do [ "$(redis-cli -s "$1" ping 2> /dev/null)" != PONG ] || return 0; sleep 0.05; done; die "no reply to PING on $1"; }

# full_resync SOCKET ADDRESS: prints the milliseconds of a full resync from ADDRESS, then detaches and flushes.
full_resync() {
  local began; began=$(date +%s%3N)
  redis-cli -s "$1" replicaof "$2" 6379 > "$work/full_resync"
  until redis-cli -s "$1" info replication | grep -q master_link_status:up; do
    [ $(($(date +%s%3N) - began)) -lt 300000 ] || die "the full resync did not finish within 300 s"
    sleep 0.05
  done
  echo $(($(date +%s%3N) - began))
  redis-cli -s "$1" replicaof no one > "$work/full_resync"
  redis-cli -s "$1" flushall > "$work/full_resync"
}

# measure LINK KIND
measure() {
  path_up "$1"
  local address=10.79.0.1 here=$work/here.sock there=$work/there.sock client=(python3 "$root/bench/network/long_paths/client.py")
  if [ "$2" = node ]; then address=10.79.0.3; node here "$near"; else redis here "$near" "$address"; fi
  redis there "$far" 10.79.0.2
  wait_ready "$here"; wait_ready "$there"
  local set get in out
  set=$("${at_far[@]}" "${client[@]}" "$address:6379" set "$megabytes")
  get=$("${at_far[@]}" "${client[@]}" "$address:6379" get)
  redis-cli -s "$here" flushall > "$work/full_resync"
  "${client[@]}" "$there" fill "$megabytes"
  in=$(full_resync "$here" 10.79.0.2)
  redis-cli -s "$there" flushall > "$work/full_resync"
  "${client[@]}" "$here" fill "$megabytes"
  out=$(full_resync "$there" "$address")
  printf '%-6s%-8s%9s%9s%12s%12s\n' "$1" "$2" "$set" "$get" "$in" "$out"
  for what in set get in out; do figure "$1_$2_$what" "${!what}" ms >> "$work/figures"; done
  for i in 1 2 3; do stop_last; done
  namespaces_delete
}

printf '%-6s%-8s%9s%9s%12s%12s\n' path server SET GET 'as replica' 'as primary'
for link in $links; do for kind in $servers; do measure "$link" "$kind"; done; done
cat "$work/figures"
