# GET and SET throughput of redis-benchmark on 127.0.0.1 and on the Unix socket: slotwire and Valkey
#
# ONLY is a regular expression that selects rows. A row is named SOCKET-COMMAND-BYTES-PIPELINE, as in tcp-get-32-16 or
# unix-set-16384-1. SCALE is the number of requests per round, in percent of the default.
# AGAINST is a second slotwire binary to measure. VALKEY is the path of valkey-server; by default it is taken from PATH
# or installed from conda-forge with micromamba. EXTRA holds further directives for slotwire, separated by ';'.

only=$ONLY rounds=$ROUNDS scale=$SCALE connections=$CONNECTIONS
against=$AGAINST valkey=$VALKEY extra=$EXTRA
# Value size, pipeline depth, keys, requests per round.
loads=('32 1 10000 25000' '32 16 10000 240000' '16384 1 500 12000' '262144 1 50 1500')
declare -A port=([slotwire]=6379 [valkey]=6380 [against]=6381)
ns=swbench-$$

# server_start SERVER: on CPU 0. slotwire has a TAP port without traffic, as after the installation.
server_start() {
  local server=$1 dir=$work/$1 binary=$node_binary
  mkdir "$dir"
  printf '%s\n' "dir $dir" 'save ""' 'bind 127.0.0.1' "port ${port[$server]}" "unixsocket $dir/s" > "$dir/conf"
  if [ "$server" = valkey ]; then
    start "$dir/log" ip netns exec "$ns" taskset -c 0 "$valkey" "$dir/conf"
  else
    [ "$server" = slotwire ] || binary=$against
    printf '%s\n' "nic tap:sw${port[$server]}" 'ip 10.79.0.1/24' 'lcores 0-0' "${extra//;/$'\n'}" >> "$dir/conf"
    start "$dir/log" ip netns exec "$ns" "$binary" "$dir/conf"
  fi
  wait_ping 127.0.0.1 "${port[$server]}" ip netns exec "$ns"
}

# rate SERVER SOCKET ARGUMENT...: prints the requests per second of one redis-benchmark run on CPU 1.
rate() {
  local to=(-p "${port[$1]}") result
  [ "$2" = tcp ] || to=(-s "$work/$1/s")
  result=$(redis_bench ip netns exec "$ns" taskset -c 1 redis-benchmark "${to[@]}" -c "$connections" "${@:3}")
  [[ $result =~ ^[0-9.]+$ ]] || die "redis-benchmark failed on $1: $(tail -n 3 "$work/$1/log")"
  echo "$result"
}

# fill BYTES KEYS: writes every key that redis-benchmark may choose, so that each GET is a hit.
fill() {
  local script="for i = 0, $2 - 1 do redis.call('set', string.format('key:%012d', i), string.rep('x', $1)) end return 1"
  for server in "${servers[@]}"; do
    [ "$(redis-cli -s "$work/$server/s" eval "$script" 0)" = 1 ] || die "cannot write the keys to $server"
  done
}

# measure ROW SOCKET ARGUMENT...: the servers take turns in rotating order, because the machine's speed drifts.
measure() {
  local row=$1 round turn server
  declare -A rates
  for ((round = 0; round < rounds; round++)); do
    for ((turn = 0; turn < ${#servers[@]}; turn++)); do
      server=${servers[(round + turn) % ${#servers[@]}]}
      rates[$server]=$(rate "$server" "${@:2}")
    done
    for server in "${servers[@]}"; do
      echo "${rates[$server]}" >> "$work/$row.$server"
      printf '%s\n' "$(ratio "${rates[slotwire]}" "${rates[$server]}")" >> "$work/$row.$server.ratio"
    done
  done
  printf '%-20s %10.0f' "$row" "$(median < "$work/$row.slotwire")"
  for server in "${servers[@]:1}"; do
    printf ' %10.0f %6.2f %10s' "$(median < "$work/$row.$server")" "$(median < "$work/$row.$server.ratio")" \
      "$(range < "$work/$row.$server.ratio")"
  done
  echo
  rows+=("$row")
}

find_valkey
servers=(slotwire valkey) rows=()
[ -z "$against" ] || servers+=(against)
ip netns add "$ns"
namespaces+=("$ns")
ip -n "$ns" link set lo up
for server in "${servers[@]}"; do server_start "$server"; done

printf '%-20s %10s' requests/s slotwire
for server in "${servers[@]:1}"; do printf ' %10s %6s %10s' "$server" ratio range; done
echo
for load in "${loads[@]}"; do
  read -r bytes pipeline keys requests <<< "$load"
  fill "$bytes" "$keys"
  for socket in tcp unix; do
    for command in get set; do
      row=$socket-$command-$bytes-$pipeline
      [[ $row =~ $only ]] || continue
      measure "$row" $socket -t $command -d "$bytes" -P "$pipeline" -r "$keys" -n $((requests * scale / 100))
    done
  done
done
[ ${#rows[@]} != 0 ] || die "no row matches ONLY='$only'"
say
for row in "${rows[@]}"; do
  figure "node_$row" "$(median < "$work/$row.slotwire")" req/s
  figure "valkey_$row" "$(median < "$work/$row.valkey")" req/s
  figure "ratio_$row" "$(median < "$work/$row.valkey.ratio")" x
done
