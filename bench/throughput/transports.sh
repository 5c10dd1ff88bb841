# GET and SET on kernel sockets, TAP and vhost with one binary, next to Valkey: throughput and CPU time per request
#
# TRANSPORTS selects the rows: kernel, tap, vhost, af_xdp, shared and generic (the host's interface, with native and with
# generic XDP), and redis-8 as a second peer.
# With CLIENT=af_xdp, the client bypasses the kernel on the veth pairs. RPS=yes runs each kernel's TCP input on its own
# side's CPU. VALUE_BYTES is the size of the values. VALKEY is the path of valkey-server; by default it is taken from PATH or installed
# from conda-forge with micromamba. Without either, or with VALKEY=no, the comparison server is redis-server.
# AGAINST is a second slotwire binary, which is measured on kernel sockets.
# ONLY is a regular expression that selects among get-1, get-16, set-1 and set-16.
#
# Two further values of TRANSPORTS run alone. With them, the comparison server serves redis-benchmark on 127.0.0.1, and
# SCALE is the number of its requests, in percent of the default.
#   local    slotwire and AGAINST also serve redis-benchmark, on 127.0.0.1 and on the Unix socket. A row is named
#            SOCKET-COMMAND-BYTES-PIPELINE, as in unix-set-16384-1. EXTRA holds further directives, separated by ';'.
#   polling  slotwire polls a vhost port, with hugepages. The row get-1 is also compared with testpmd's packet rate.
#
# Columns: requests per second; the median and range of each round's ratio to the comparison server; the server's user
# and kernel time per request, including slotwire's polling; how busy the server's and the client's CPU were.
# A row whose client is near 100% shows the client's limit, and not the server's.

transports=$TRANSPORTS valkey=$VALKEY against=$AGAINST only=$ONLY
rounds=$ROUNDS seconds=$SECONDS_PER_RUN connections=$CONNECTIONS
client=$CLIENT rps=$RPS value_bytes=$VALUE_BYTES scale=$SCALE extra=$EXTRA
ns=swbench-$$
declare -A pid net on_loopback

# server_start SERVER NUMBER: all threads of the server run on CPU 0. A server on kernel sockets has its own network
# namespace, behind a veth pair or with its client on the loopback. "local" and "polling" place their own threads.
server_start() {
  local server=$1 dir=$work/$1 binary=$node_binary link=sw$2 home=$ns pin=(taskset -c 0) directives
  net[$server]=10.79.$2
  local ip=${net[$server]}.1
  [[ $client != redis-benchmark || $server = polling ]] || on_loopback[$server]=$ns-$server ip=127.0.0.1
  [ "$server" != against ] || binary=$against
  mkdir "$dir"
  case ${server/#against/$against_transport} in
    kernel) directives=('nic kernel' "bind $ip") ;;
    local) directives=("nic tap:$link" 'ip 10.79.0.1/24' 'lcores 0-0' "bind $ip" "${extra//;/$'\n'}") pin=() ;;
    polling) directives=("include $root/configs/bench-virtio.conf" "nic vhost:$dir/vhost.sock" "ip $ip/24") pin=() ;;
    tap) directives=("nic tap:$link" "ip $ip/24" 'hugepages no') ;;
    vhost) directives=("nic vhost:$dir/vhost.sock" "ip $ip/24" 'hugepages no' 'packet-buffers 32768') ;;
    af_xdp) directives=('nic af_xdp:eth0' "ip $ip/24" 'hugepages no') ;;
    shared) directives=('nic af_xdp:eth0,shared' 'xdp-mode native' 'hugepages no') ;;
    generic) directives=('nic af_xdp:eth0,shared' 'xdp-mode generic' 'hugepages no') ;;
    redis-8)
      directives=("bind $ip") binary=$(peer_path redis-8.8) || exit
      say_peer "$binary"
      ;;
    "$peer") directives=("bind $ip") binary=$valkey ;;
    *) die "unknown transport '$server' in TRANSPORTS" ;;
  esac
  if [[ $server != @(tap|vhost|polling) ]]; then
    home=$ns-$server
    namespace_add "$home"
  fi
  if [ -n "${on_loopback[$server]:-}" ]; then
    ip -n "$home" link set lo up
    directives+=("unixsocket $dir/s")
  elif [ "$home" != "$ns" ]; then
    ip -n "$ns" link add "$link" type veth peer name eth0 netns "$home"
    [ "$server" = af_xdp ] || ip -n "$home" addr add "$ip/24" dev eth0
    ip -n "$home" link set eth0 up
    if [ "$rps" = yes ]; then
      ip netns exec "$home" sh -c 'echo 1 > /sys/class/net/eth0/queues/rx-0/rps_cpus'
      ip netns exec "$ns" sh -c "echo 2 > /sys/class/net/$link/queues/rx-0/rps_cpus"
    fi
  fi
  printf '%s\n' "dir $dir" 'save ""' 'protected-mode no' "${directives[@]}" > "$dir/conf"
  start "$dir/log" ip netns exec "$home" "${pin[@]}" "$binary" "$dir/conf"
  pid[$server]=$!
  until grep -qs 'Ready to accept' "$dir/log"; do
    kill -0 "${pid[$server]}" 2> /dev/null || die "$server has exited: $(tail -n 3 "$dir/log")"
    sleep 0.05
  done
  [[ $server != @(vhost|polling) && -z ${on_loopback[$server]:-} ]] || return 0
  [ "$client" = af_xdp ] || ip -n "$ns" addr add "${net[$server]}.2/24" dev "$link"
  ip -n "$ns" link set "$link" up
}

# load SERVER OPTION...: runs the client on CPU 1.
load() {
  local nic=(--nic kernel)
  [ "$client" != af_xdp ] || nic=(--nic "af_xdp:sw${net[$1]##*.}" --ip "${net[$1]}.2/24")
  [[ $1 != @(vhost|polling) ]] || nic=(--nic "virtio-user:$work/$1/vhost.sock" --ip "${net[$1]}.2/24")
  [ "$1" != polling ] || nic+=(--huge)
  ip netns exec "$ns" taskset -c 1 "$build_dir/bench/slotwire-loadgen" "${nic[@]}" --lcores 1-1 --server "${net[$1]}.1" \
    --connections "$connections" --value-bytes "$bytes" --keys "$keys" "${@:2}" 2> "$work/client.log" ||
    die "the client failed on $1: $(tail -n 3 "$work/client.log" "$work/$1/log")"
}

# fill SERVER: writes every key that the client may choose, so that each GET is a hit.
fill() {
  local script="for i = 0, $keys - 1 do redis.call('set', string.format('key:%012d', i), string.rep('x', $bytes)) end return 1"
  if [ -z "${on_loopback[$1]:-}" ]; then
    load "$1" --fill --pipeline 16 > /dev/null
  elif [ "$(redis-cli -s "$work/$1/s" eval "$script" 0)" != 1 ]; then
    die "cannot write the keys to $1"
  fi
}

# measure SERVER: runs the current row's load once, and prints the lines of slotwire-loadgen that sample() reads.
measure() {
  local to=() rate busy TIMEFORMAT=%P
  if [ -z "${on_loopback[$1]:-}" ]; then
    load "$1" --command "$command" --pipeline "$pipeline" --warmup 0.1 --seconds "$seconds" --json /dev/null
    return
  fi
  [ "$socket" != unix ] || to=(-s "$work/$1/s")
  echo "client measuring"
  read -r -d '' rate busy < <(exec 2>&1; time redis_bench ip netns exec "${on_loopback[$1]}" taskset -c 1 redis-benchmark \
    "${to[@]}" -c "$connections" -t "$command" -d "$bytes" -P "$pipeline" -r "$keys" -n $((requests * scale / 100)) || true) || true
  [[ $rate =~ ^[0-9.]+$ && -n $busy ]] || die "redis-benchmark failed on $1: $(tail -n 3 "$work/$1/log")"
  printf 'client %s\n' measured "requests $rate" "utilisation $busy"
}

# on_cpu SERVER COMMAND...: the polling node would take CPU 0 from the others, so it runs only during its own commands.
on_cpu() {
  [ "$1" != polling ] || kill -CONT "${pid[polling]}"
  "${@:2}"
  [ "$1" != polling ] || kill -STOP "${pid[polling]}"
}

# Prints the packets per second that two instances of testpmd exchange over vhost.
packet_rate() {
  local path=$work/pmd.sock eal=(--in-memory --single-file-segments -m 256 --no-pci) try
  local options=(--forward-mode=macswap --stats-period 1)
  start "$work/pmd0.log" dpdk-testpmd --lcores '0@0,1@0' "${eal[@]}" --file-prefix swb0 \
    --vdev "net_vhost0,iface=$path,queues=1" -- "${options[@]}" --auto-start
  for ((try = 0; try < 100; try++)); do [ -S "$path" ] && break; sleep 0.05; done
  start "$work/pmd1.log" dpdk-testpmd --lcores '0@1,1@1' "${eal[@]}" --file-prefix swb1 \
    --vdev "net_virtio_user0,path=$path,queues=1" -- "${options[@]}" --tx-first
  for ((try = 0; try < 100; try++)); do
    packet_samples | awk -v wanted="$seconds" 'END {exit NR < wanted}' && break
    sleep 0.1
  done
  stop_last; stop_last
  rm -f "$path"
  [ -n "$(packet_samples)" ] || die "testpmd forwarded nothing: $(tail -n 5 "$work"/pmd*.log)"
  packet_samples | median
}
# The first sample covers only part of a second.
packet_samples() { sed -n 's/.*Rx-pps: *\([1-9][0-9]*\) .*/\1/p' "$work/pmd0.log" | tail -n +2; }

# mark PID: appends the time, and the user and kernel ticks of the process, to marks. It starts no process.
mark() {
  local stat
  read -r -a stat < "/proc/$1/stat"
  marks+=("${EPOCHREALTIME/,/.}" "${stat[13]}" "${stat[14]}")
}

# sample SERVER: prints "requests/s user kernel client", the last three as shares of a CPU.
sample() {
  local marks=() result=() metric value
  while read -r _ metric value _; do
    case $metric in
      measuring | measured) mark "${pid[$1]}" ;;
      requests | utilisation) result+=("$value") ;;
    esac
  done < <(measure "$1")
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
    figure "$2_$1_client" "$(ratio "$client" 100)" "of a core"
  } >> "$work/figures"
}

# report_pair ROW A B: if both were measured, the rate of A relative to that of B in the same round.
report_pair() {
  local ratios
  [ -f "$work/$1.$2" ] && [ -f "$work/$1.$3" ] || return 0
  ratios=$(paste "$work/$1.$2" "$work/$1.$3" | awk -F '\t' '{printf "%.3f\n", $1 / $2}')
  say "$1: $2 reaches $(median <<< "$ratios") ($(range <<< "$ratios")) of $3"
  figure "$2_$1_to_$3" "$(median <<< "$ratios")" x >> "$work/figures"
}

# run_row ROW: the servers take turns in rotating order, because the machine's speed drifts.
run_row() {
  local round turn server
  for ((round = 0; round < rounds; round++)); do
    [[ $transports != polling || $1 != get-1 ]] || packet_rate >> "$work/$1.testpmd"
    for turn in "${!servers[@]}"; do
      server=${servers[(round + turn) % ${#servers[@]}]}
      on_cpu "$server" sample "$server" >> "$work/$1.$server"
    done
  done
  for server in "${servers[@]}"; do report "$1" "$server"; done
  [ ! -f "$work/$1.testpmd" ] || figure testpmd_macswap "$(median < "$work/$1.testpmd")" packets/s >> "$work/figures"
  report_pair "$1" shared af_xdp
  report_pair "$1" shared kernel
  report_pair "$1" generic kernel
  report_pair "$1" generic redis-8
  report_pair "$1" polling testpmd
  report_pair "$1" "$against_transport" against
}

table_row() { printf '%-17s %-9s %10s %6s %12s %8s %10s %7s %7s\n' "$@"; }

peer=valkey
if [ "$valkey" = no ] || ! { [ -n "$valkey${SLOTWIRE_VALKEY_DIR:-}" ] || command -v valkey-server || command -v micromamba; } > /dev/null; then
  peer=redis valkey=redis-server
fi
find_valkey

# A load is the value size, the pipeline depth, the keys, and the requests in one run of redis-benchmark.
requests_at() { awk -v rate="$1" -v seconds="$seconds" 'BEGIN {printf "%.0f", rate * seconds}'; }
loads=("${value_bytes:-32} 1 100000 $(requests_at 80000)" "${value_bytes:-32} 16 100000 $(requests_at 600000)")
sockets=(tcp) against_transport=kernel
case $transports in
  local)
    loads=('32 1 10000 25000' '32 16 10000 240000' '16384 1 500 12000' '262144 1 50 1500')
    client=redis-benchmark sockets=(tcp unix) against_transport=local
    ;;
  polling) client=redis-benchmark; need_hugepages 1024 ;;
  *local* | *polling*) die "TRANSPORTS cannot combine local or polling with another transport" ;;
  *) [ "$client" != redis-benchmark ] || die "CLIENT must be kernel or af_xdp" ;;
esac
rows=()
for load in "${loads[@]}"; do
  read -r bytes pipeline _ <<< "$load"
  for socket in "${sockets[@]}"; do
    for command in get set; do
      row=$command-$pipeline
      [ "$transports" != local ] || row=$socket-$command-$bytes-$pipeline
      [[ ! $row =~ $only ]] || rows+=("$row $socket $command $load")
    done
  done
done
[ ${#rows[@]} != 0 ] || die "no row matches ONLY='$only'"

read -r -a servers <<< "$peer $transports${against:+ against}"
namespace_add "$ns"
for i in "${!servers[@]}"; do server_start "${servers[i]}" "$i"; done
table_row load server requests/s ratio range 'user ns' 'kernel ns' server client
filled=''
for row in "${rows[@]}"; do
  read -r row socket command bytes pipeline keys requests <<< "$row"
  [ "$filled" = "$bytes" ] || for server in "${servers[@]}"; do on_cpu "$server" fill "$server"; done
  filled=$bytes
  run_row "$row"
done
say
cat "$work/figures"
