# GET and SET of 512 B to 1 MB values in Gbit/s, with and without TLS: next to testpmd on vhost, and to Valkey on TAP
#
# The server has core 0 and the client core 1. Rates count the bytes of the values, and all bytes of testpmd's frames.
# vhost: slotwire-loadgen on virtio-user, 16 connections with 64 KB or one request in flight each. testpmd sends
#   1,514-byte frames in the same direction, from txonly to rxonly; it neither writes nor reads their payload.
#   A SET also has to store its value. "copy" is the rate of memcpy() into a working set of the same size, and "limit"
#   is the ratio that a server would reach if it did only testpmd's work and that copy: copy / (copy + testpmd).
# tap: valkey-benchmark, 50 connections with one request in flight each. Valkey runs behind a veth pair. The servers
#   take turns, and a ratio compares two consecutive runs.
# Figures are medians of ROUNDS runs, by default 3 on vhost and 7 on TAP. "range" is the lowest and highest ratio.
# VALKEY is the path of valkey-server; by default it is taken from PATH or installed from conda-forge.

read -ra ports <<< "$PORTS"
read -ra sizes <<< "$SIZES"
read -ra modes <<< "$MODES"
read -ra commands <<< "$COMMANDS"
rounds=$ROUNDS seconds=$SECONDS_PER_RUN data_mb=$DATA_MB valkey=$VALKEY
socket=$work/vhost.sock
client_ns=swlarge-$$ server_ns=swlarge-$$-valkey

"$root/tests/lib/certificates" "$work/tls"
common=(--port 6379 --tls-port 7000 --tls-cert-file "$work/tls/node.crt" --tls-key-file "$work/tls/node.key"
  --tls-ca-cert-file "$work/tls/ca.crt" --tls-auth-clients no --protected-mode no --save "" --dir "$work")

keys_of() { local keys=$(((data_mb << 20) / $1)); echo $((keys > 10000 ? 10000 : keys < 1 ? 1 : keys)); }
gbits() { awk -v rate="$1" -v bytes="$2" 'BEGIN {printf "%.2f\n", rate * bytes * 8 / 1e9}'; }
record() { echo "$1 $2" >> "$work/rounds"; }
runs() { awk -v m="$1" '$1 == m {print $2}' "$work/rounds"; }
of_rounds() { runs "$1" | median | awk '{printf "%.2f", $1}'; }
range_of() { runs "$1" | range; }
latest() { runs "$1" | tail -n 1; }
wait_socket() { for ((i = 0; i < 200; i++)); do [ -S "$1" ] && return; sleep 0.05; done; die "$1 was not created"; }

# each FUNCTION SIZE: calls FUNCTION SIZE COMMAND MODE for all commands and modes.
each() {
  local command mode
  for mode in "${modes[@]}"; do for command in "${commands[@]}"; do "$1" "$2" "$command" "$mode"; done; done
}

# ---- vhost ----

pmd_samples() { sed -n 's/.*Rx-bps: *\([1-9][0-9]*\).*/\1/p' "$1"; }
# pmd_rate COMMAND: records testpmd's rate in the direction of that command's values.
pmd_rate() {
  local server=txonly client=rxonly log=$work/pmd1.log
  [ "$1" = get ] || server=rxonly client=txonly log=$work/pmd0.log
  local eal=(--in-memory --single-file-segments -m 256 --no-pci)
  local options=(--txpkts 1514 --total-num-mbufs 16384 --no-mlockall --disable-link-check --auto-start --stats-period 1)
  start "$work/pmd0.log" dpdk-testpmd --lcores '0@0,1@0' "${eal[@]}" --file-prefix swl0 \
    --vdev "net_vhost0,iface=$work/pmd.sock,queues=1" -- --forward-mode $server "${options[@]}"
  wait_socket "$work/pmd.sock"
  start "$work/pmd1.log" dpdk-testpmd --lcores '0@1,1@1' "${eal[@]}" --file-prefix swl1 \
    --vdev "net_virtio_user0,path=$work/pmd.sock,queues=1,queue_size=1024" -- --forward-mode $client "${options[@]}" \
    --rxd 1024 --txd 1024
  for ((i = 0; i < 100; i++)); do [ "$(pmd_samples "$log" | wc -l)" -ge 2 ] && break; sleep 0.1; done
  stop_last; stop_last
  rm -f "$work/pmd.sock"
  local bits
  bits=$(pmd_samples "$log" | sed -n 2p) # the first sample covers only part of a second
  [ -n "$bits" ] || { tail -n 5 "$work"/pmd*.log; die "testpmd received nothing"; }
  record "testpmd_$1" "$(gbits "$bits" 0.125)"
}

loadgen() { # SIZE OPTION...
  "$build_dir/bench/slotwire-loadgen" --nic "virtio-user:$socket" --ip 10.99.0.2/24 --server 10.99.0.1 --lcores 1-1 \
    --huge --connections 16 --value-bytes "$1" --keys "$(keys_of "$1")" "${@:2}" > "$work/out" 2> "$work/err" ||
    die "the load generator failed: $(tail -n 3 "$work/err" "$work/out" "$work/node.log")"
}
result() { awk -v m="$1" '$2 == m {print $3}' "$work/out"; }

vhost_run() { # SIZE COMMAND MODE
  local options=(--command "$2" --seconds "$seconds" --pipeline $(($1 >= 65536 ? 1 : $1 < 64 ? 1024 : 65536 / $1)))
  [ "$3" = plain ] || options+=(--tls --port 7000)
  loadgen "$1" "${options[@]}"
  [ "$2" = set ] || [ "$(result received)" -ge $(($(result answered) * $1)) ] || die "GET missed keys"
  record "vhost_$2_$3_$1" "$(gbits "$(result requests)" "$1")"
  record "ratio_vhost_$2_$3_$1" "$(ratio "$(latest "vhost_$2_$3_$1")" "$(latest "testpmd_$2")")"
}

copy_run() { # SIZE
  local copy
  copy=$(taskset -c 0 "$build_dir/bench/copy-bench" "$1" "$(keys_of "$1")" 0.1)
  record "copy_$1" "$copy"
  record "ratio_limit_$1" "$(ratio "$copy" "$(awk "BEGIN {print $copy + $(latest testpmd_set)}")")"
}

vhost_round() {
  local size command
  for command in "${commands[@]}"; do pmd_rate "$command"; done
  start "$work/node.log" "$node_binary" "$root/configs/bench-virtio.conf" --nic "vhost:$socket" "${common[@]}"
  wait_socket "$socket"
  for size in "${sizes[@]}"; do
    loadgen "$size" --fill
    each vhost_run "$size"
  done
  stop_last
  rm -f "$socket"
  [[ " ${commands[*]} " != *" set "* ]] || for size in "${sizes[@]}"; do copy_run "$size"; done
}

vhost_measure() {
  local round
  need_hugepages 320
  for ((round = 0; round < ${rounds:-3}; round++)); do vhost_round; done
  printf '\n%-20s %9s %9s %6s %10s %7s %6s\n' "vhost, Gbit/s" slotwire testpmd ratio range copy limit
}

vhost_row() {
  printf '%8s %-4s %-6s %9s %9s %6s %10s' "$@" "$(of_rounds "vhost_$2_$3_$1")" "$(of_rounds "testpmd_$2")" \
    "$(of_rounds "ratio_vhost_$2_$3_$1")" "$(range_of "ratio_vhost_$2_$3_$1")"
  [ "$2 $3" != "set plain" ] || printf ' %7s %6s' "$(of_rounds "copy_$1")" "$(of_rounds "ratio_limit_$1")"
  echo
}

# ---- TAP ----

tap_start() {
  find_valkey
  namespace_add "$client_ns" "$server_ns"
  ip link add swl0 netns "$server_ns" type veth peer name swl1 netns "$client_ns"
  ip -n "$server_ns" addr add 10.78.0.1/24 dev swl0; ip -n "$server_ns" link set swl0 up
  ip -n "$client_ns" addr add 10.78.0.2/24 dev swl1; ip -n "$client_ns" link set swl1 up
  ip -n "$client_ns" link set lo up
  start "$work/valkey.log" ip netns exec "$server_ns" taskset -c 0 "$valkey" "${common[@]}"
  start "$work/node.log" ip netns exec "$client_ns" "$node_binary" --nic tap:swl2 --ip 10.77.0.1/24 --lcores 0-0 \
    --hugepages no "${common[@]}"
  for ((i = 0; i < 200; i++)); do grep -qi 'ready to accept' "$work/node.log" && break; sleep 0.05; done
  ip -n "$client_ns" addr add 10.77.0.2/24 dev swl2
  for host in 10.77.0.1 10.78.0.1; do wait_ping "$host" 6379 ip netns exec "$client_ns"; done
}

benchmark() { # HOST SIZE OPTION...: prints requests per second
  redis_bench ip netns exec "$client_ns" taskset -c 1 "$(dirname "$valkey")/valkey-benchmark" -h "$1" -c 50 -d "$2" \
    -r "$(keys_of "$2")" "${@:3}"
}

tap_run() { # SIZE COMMAND MODE
  local options node other round bytes_per_s=2.5e9
  [ "$3" = plain ] || bytes_per_s=0.7e9
  # valkey-benchmark measures only whole seconds, so estimate the number of requests.
  options=(-t "$2" -n "$(awk "BEGIN {printf \"%.0f\", 100 + $seconds / (2e-5 + $1 / $bytes_per_s)}")")
  [ "$3" = plain ] || options+=(--tls --insecure -p 7000)
  for ((round = 0; round < ${rounds:-7}; round++)); do
    ((round % 2 == 0)) || other=$(benchmark 10.78.0.1 "$1" "${options[@]}")
    node=$(benchmark 10.77.0.1 "$1" "${options[@]}")
    ((round % 2 == 1)) || other=$(benchmark 10.78.0.1 "$1" "${options[@]}")
    record "tap_$2_$3_$1" "$(gbits "$node" "$1")"
    record "valkey_$2_$3_$1" "$(gbits "$other" "$1")"
    record "ratio_tap_$2_$3_$1" "$(ratio "$node" "$other")"
  done
}

tap_measure() {
  local size host
  tap_start
  for size in "${sizes[@]}"; do
    for host in 10.77.0.1 10.78.0.1; do
      # Every key is written three times, so that the heap has grown before the measured runs.
      benchmark "$host" "$size" -t set --sequential -n $((3 * $(keys_of "$size"))) > /dev/null
    done
    each tap_run "$size"
  done
  stop_last; stop_last
  printf '\n%-20s %9s %9s %6s %10s\n' "TAP, Gbit/s" slotwire Valkey ratio range
}

tap_row() {
  printf '%8s %-4s %-6s %9s %9s %6s %10s\n' "$@" "$(of_rounds "tap_$2_$3_$1")" "$(of_rounds "valkey_$2_$3_$1")" \
    "$(of_rounds "ratio_tap_$2_$3_$1")" "$(range_of "ratio_tap_$2_$3_$1")"
}

for port in "${ports[@]}"; do
  [[ $port =~ ^(vhost|tap)$ ]] || die "PORTS: expected vhost or tap, not '$port'"
  say "Measuring on $port ..."
  "${port}_measure"
  for size in "${sizes[@]}"; do each "${port}_row" "$size"; done
  say
done
awk '!seen[$1]++ {print $1}' "$work/rounds" | while read -r metric; do
  figure "$metric" "$(of_rounds "$metric")" "$([[ $metric == ratio_* ]] && echo x || echo Gbit/s)"
done
