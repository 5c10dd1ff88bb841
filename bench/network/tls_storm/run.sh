# Thousands of TLS clients reconnect at once after a failover, with and without tickets: slotwire and Valkey
#
# Each server is a cluster of a primary and a replica. All of its threads run on CPU 0, and the clients on CPU 1.
# SERVERS can also have "kernel", for nic kernel. VALKEY is the path of valkey-server.

clients=$CLIENTS servers=$SERVERS valkey=$VALKEY
ulimit -n $((clients + 12000))
"$root/tests/lib/certificates" "$work/tls"
settings="tls-replication yes;tls-cert-file $work/tls/node.crt;tls-key-file $work/tls/node.key"
settings+=";tls-ca-cert-file $work/tls/ca.crt;maxclients $((clients + 100));tcp-backlog 8192;repl-diskless-sync-delay 0"
settings+=";tls-port 7000;cluster-enabled yes;cluster-node-timeout 15000"
export SLOTWIRE_EXTRA="$settings;tls-ticket-peers node"
declare -A seconds

cli() { "${inside[@]}" redis-cli -h "$@"; }
await() { # TEXT HOST COMMAND...
  local deadline=$((SECONDS + 30))
  until [[ $(cli "${@:2}" 2>&1) == *"$1"* ]]; do
    ((SECONDS < deadline)) || die "no '$1' from ${*:2}: $(tail "$work"/*.log 2> /dev/null)"
    sleep 0.1
  done
}
# The CPU time of the handshake threads; for Valkey, that of the process.
handshakes_ns() {
  local threads
  threads=$(grep -lx tls-helper "/proc/$pid/task/"*/comm) || { ran_ns "$pid"; return; }
  xargs cat <<< "${threads//comm/schedstat}" | awk '{ns += $1} END {printf "%.0f", ns}'
}

# storm HOST COUNT [SESSION_FILE]: leaves the clients running, and their output on descriptor 3.
storm() {
  exec 3< <(exec "${inside[@]}" taskset -c 1 "$build_dir/bench/slotwire-tls-storm" "$1" 7000 "$work/tls" "${@:2}")
  started+=($!)
  read -r -u 3
}
ticket_save() { rm -f "$work/ticket"; storm "$1" 1 "$work/ticket"; read -r -u 3; stop_last; }

measure() { # CASE [SESSION_FILE]
  local before process served resumed failed wall client_cpu cpu kind probes=()
  before=$(handshakes_ns) process=$(ran_ns "$pid")
  storm "$second" "$clients" "${@:2}"
  for kind in client:6379 bus:16379; do
    "${inside[@]}" taskset -c 1 chrt -f 50 "$build_dir/bench/slotwire-ping-probe" "${kind%:*}" "$second" "${kind#*:}" 1000 "$pid" |
      awk '{print $2}' > "$work/${kind%:*}" &
    probes+=($!)
  done
  read -r -u 3 served resumed failed wall client_cpu
  cpu=$(ratio $(($(handshakes_ns) - before)) 1e9) process=$(ratio $(($(ran_ns "$pid") - process)) 1e9)
  wait "${probes[@]}"
  stop_last
  ((failed == 0)) || die "$server has served $served clients and disconnected $failed"
  cli "$second" client kill type normal > /dev/null # a TAP queue can drop some of the resets
  await $'connected_clients:1\r' "$second" info clients
  seconds[$server-$1]=$wall
  row "$server" "$1" "$resumed" "$wall" "$cpu" "$(ratio "$wall" "$cpu")" "$process" "$client_cpu" \
    "$(< "$work/client")" "$(< "$work/bus")"
}
row() { printf '%-8s %-10s %8s %8s %14s %6s %11s %11s %12s %11s\n' "$@"; }

slotwire_start() {
  SLOTWIRE_LAB_KERNEL=$([ "$server" != kernel ] || echo all) lab up 2 bench > /dev/null
  inside=("$root/scripts/lab" exec) first=10.77.0.1 second=10.77.0.2 pid=$(lab node 2 pid)
  taskset -apc 0 "$pid" > /dev/null
}

valkey_start() {
  find_valkey
  namespace_add swstorm-a swstorm-b
  ip link add sws0 netns swstorm-a type veth peer name sws1 netns swstorm-b
  inside=(ip netns exec swstorm-b) first=10.78.0.1 second=10.78.0.2
  ip -n swstorm-b addr add 10.78.0.254/24 dev sws1; ip -n swstorm-b link set sws1 up
  ip -n swstorm-a link set sws0 up; ip -n swstorm-a link set lo up
  ip netns exec swstorm-a sysctl -qw net.core.somaxconn=8192
  for host in $first $second; do
    ip -n swstorm-a addr add "$host/24" dev sws0
    mkdir "$work/$host"
    tr ';' '\n' <<< "$settings;bind $host;bind-source-addr $host;protected-mode no;save '';dir $work/$host" > "$work/$host.conf"
    start "$work/$host.log" ip netns exec swstorm-a taskset -c 0 "$valkey" "$work/$host.conf"
    await PONG "$host" ping
  done
  pid=${started[-1]}
}

row server tickets resumed seconds "handshake CPU" ratio "server CPU" "client CPU" "PING p99 us" "bus p99 us"
for server in $servers; do
  if [ "$server" = valkey ]; then valkey_start; else slotwire_start; fi
  await OK $first cluster addslotsrange 0 16383
  await OK $first cluster meet $second 6379
  await OK $second cluster replicate "$(cli $first cluster myid)"
  await master_link_status:up $second info replication
  [ "$server" = valkey ] || await tls_ticket_fetches:1 $second info slotwire
  await slave $first cluster nodes
  ticket_save $first
  await OK $second cluster failover takeover
  await master_link_status:up $first info replication
  measure none
  measure failover "$work/ticket"
  ticket_save $second
  measure own "$work/ticket"
  [ "$server" = valkey ] || lab down
done
say
for key in "${!seconds[@]}"; do
  figure "${key/-/_}" "${seconds[$key]}" s
  peer=${seconds[valkey-${key#*-}]:-}
  [[ $key == valkey-* || -z $peer ]] || figure "${key/-/_}_against_valkey" "$(ratio "${seconds[$key]}" "$peer")" x
done | sort
