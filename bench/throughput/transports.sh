# GET and SET on kernel sockets, TAP and vhost with one binary, next to Valkey: throughput and CPU time per request
#
# TRANSPORTS selects the rows: kernel, tap, vhost, af_xdp, shared (the host's interface), and redis-8.8 as a second peer.
# With CLIENT=af_xdp, the client bypasses the kernel on the veth pairs. RPS=yes runs each kernel's TCP input on its own
# side's CPU. VALUE_BYTES is the size of the values. VALKEY is the path of valkey-server; by default it is taken from PATH or installed
# from conda-forge with micromamba. Without either, or with VALKEY=no, the comparison server is redis-server.
# AGAINST is a second slotwire binary, which is measured on kernel sockets.
# ONLY is a regular expression that selects among get-1, get-16, set-1 and set-16.
#
# Columns: requests per second; the median and range of each round's ratio to the comparison server; the server's user
# and kernel time per request, including slotwire's polling; how busy the server's and the client's CPU were.
# A row whose client is near 100% shows the client's limit, and not the server's.

transports=$TRANSPORTS valkey=$VALKEY against=$AGAINST only=$ONLY
rounds=$ROUNDS seconds=$SECONDS_PER_RUN connections=$CONNECTIONS
client=$CLIENT rps=$RPS value_bytes=$VALUE_BYTES
ns=swbench-$$
declare -A pid net

# server_start SERVER NUMBER: all threads of the server run on CPU 0. A server on kernel sockets has its own network
# namespace, behind a veth pair.
server_start() {
  local server=$1 dir=$work/$1 binary=$node_binary link=sw$2 home=$ns directives
  net[$server]=10.79.$2
  local ip=${net[$server]}.1
  mkdir "$dir"
  case $server in
    kernel) directives=('nic kernel' "bind $ip") ;;
    against) directives=('nic kernel' "bind $ip") binary=$against ;;
    tap) directives=("nic tap:$link" "ip $ip/24" 'hugepages no') ;;
    vhost) directives=("nic vhost:$dir/vhost.sock" "ip $ip/24" 'hugepages no' 'packet-buffers 32768') ;;
    af_xdp) directives=('nic af_xdp:eth0' "ip $ip/24" 'hugepages no') ;;
    shared) directives=('nic af_xdp:eth0,shared' 'hugepages no') ;;
    redis-8.8) directives=("bind $ip") binary=$("$root/tests/lib/with_peer" redis-8.8 sh -c 'command -v redis-server') ;;
    "$peer") directives=("bind $ip") binary=$valkey ;;
    *) die "unknown transport '$server' in TRANSPORTS" ;;
  esac
  if [[ $server != tap && $server != vhost ]]; then
    home=$ns-$server
    ip netns add "$home"
    namespaces+=("$home")
    ip -n "$ns" link add "$link" type veth peer name eth0 netns "$home"
    [ "$server" = af_xdp ] || ip -n "$home" addr add "$ip/24" dev eth0
    ip -n "$home" link set eth0 up
    if [ "$rps" = yes ]; then
      ip netns exec "$home" sh -c 'echo 1 > /sys/class/net/eth0/queues/rx-0/rps_cpus'
      ip netns exec "$ns" sh -c "echo 2 > /sys/class/net/$link/queues/rx-0/rps_cpus"
    fi
  fi
  printf '%s\n' "dir $dir" 'save ""' 'protected-mode no' "${directives[@]}" > "$dir/conf"
  start "$dir/log" ip netns exec "$home" taskset -c 0 "$binary" "$dir/conf"
  pid[$server]=$!
  until grep -q 'Ready to accept' "$dir/log"; do
    kill -0 "${pid[$server]}" 2> /dev/null || die "$server has exited: $(tail -n 3 "$dir/log")"
    sleep 0.05
  done
  [ "$server" != vhost ] || return 0
  [ "$client" = af_xdp ] || ip -n "$ns" addr add "${net[$server]}.2/24" dev "$link"
  ip -n "$ns" link set "$link" up
}

# load SERVER OPTION...: runs the client on CPU 1.
load() {
  local nic=(--nic kernel)
  [ "$client" != af_xdp ] || nic=(--nic "af_xdp:sw${net[$1]##*.}" --ip "${net[$1]}.2/24")
  [ "$1" != vhost ] || nic=(--nic "virtio-user:$work/vhost/vhost.sock" --ip "${net[$1]}.2/24")
  ip netns exec "$ns" taskset -c 1 "$build_dir/bench/slotwire-loadgen" "${nic[@]}" --lcores 1-1 --server "${net[$1]}.1" \
    --connections "$connections" ${value_bytes:+--value-bytes "$value_bytes"} "${@:2}" 2> "$work/client.log" ||
    die "the client failed on $1: $(tail -n 3 "$work/client.log" "$work/$1/log")"
}

# mark PID: appends the time, and the user and kernel ticks of the process, to marks. It starts no process.
mark() {
  local stat
  read -r -a stat < "/proc/$1/stat"
  marks+=("${EPOCHREALTIME/,/.}" "${stat[13]}" "${stat[14]}")
}

# sample SERVER ROW: prints "requests/s user kernel client", the last three as shares of a CPU.
sample() {
  local marks=() result=() metric value
  while read -r _ metric value _; do
    case $metric in
      measuring | measured) mark "${pid[$1]}" ;;
      requests | utilisation) result+=("$value") ;;
    esac
  done < <(load "$1" --command "${2%-*}" --pipeline "${2#*-}" --warmup 0.1 --seconds "$seconds" --json /dev/null)
  wait $!
  echo "${marks[*]} ${result[*]}" |
    awk -v hz="$(getconf CLK_TCK)" '{ticks = ($4 - $1) * hz; print $7, ($5 - $2) / ticks, ($6 - $3) / ticks, $8 / 100}'
}

# report ROW SERVER: prints a row of the table, and appends its figures to a file.
report() {
  local samples=$work/$1.$2 ratios rate ratio user kernel server client
  ratios=$(paste "$samples" "$work/$1.$peer" | awk '{printf "%.2f\n", $1 / $5}')
  rate=$(median < "$samples" | awk '{printf "%.0f", $1}') ratio=$(median <<< "$ratios" | awk '{printf "%.2f", $1}')
  read -r user kernel server client < <(awk '{n += $1; u += $2; k += $3; c += $4}
    END {printf "%.0f %.0f %.0f %.0f\n", u / n * 1e9, k / n * 1e9, (u + k) / NR * 100, c / NR * 100}' "$samples")
  table_row "$1" "$2" "$rate" "$ratio" "$(range <<< "$ratios")" "$user" "$kernel" "$server%" "$client%"
  {
    figure "$2_$1" "$rate" req/s
    [ "$2" = "$peer" ] || figure "$2_$1_ratio" "$ratio" x
    figure "$2_$1_user" "$user" ns
    figure "$2_$1_kernel" "$kernel" ns
  } >> "$work/figures"
}

# report_sharing ROW: the rate on the shared interface, relative to the dedicated port in the same round.
report_sharing() {
  local ratios
  [ -f "$work/$1.shared" ] && [ -f "$work/$1.af_xdp" ] || return 0
  ratios=$(paste "$work/$1.shared" "$work/$1.af_xdp" | awk '{printf "%.2f\n", $1 / $5}')
  say "$1: shared reaches $(median <<< "$ratios") ($(range <<< "$ratios")) of af_xdp"
}

table_row() { printf '%-7s %-9s %10s %6s %12s %8s %10s %7s %7s\n' "$@"; }

peer=valkey
if [ "$valkey" = no ] || ! { [ -n "$valkey" ] || command -v valkey-server || command -v micromamba; } > /dev/null; then
  peer=redis valkey=redis-server
fi
find_valkey
mapfile -t rows < <(printf '%s\n' {get,set}-{1,16} | grep -E -- "$only")
[ ${#rows[@]} != 0 ] || die "no row matches ONLY='$only'"
read -r -a servers <<< "$peer $transports${against:+ against}"
ip netns add "$ns"
namespaces+=("$ns")
for i in "${!servers[@]}"; do server_start "${servers[i]}" "$i"; done
for server in "${servers[@]}"; do load "$server" --fill --pipeline 16 > /dev/null; done

say "Comparison server: $("$valkey" --version | cut -d' ' -f1-3)"
table_row load server requests/s ratio range 'user ns' 'kernel ns' server client
for row in "${rows[@]}"; do
  # The servers take turns in rotating order, because the machine's speed drifts.
  for ((round = 0; round < rounds; round++)); do
    for i in "${!servers[@]}"; do
      server=${servers[(round + i) % ${#servers[@]}]}
      sample "$server" "$row" >> "$work/$row.$server"
    done
  done
  for server in "${servers[@]}"; do report "$row" "$server"; done
  report_sharing "$row"
done
say
cat "$work/figures"
