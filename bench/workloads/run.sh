# User-space CPU time per request of cache workloads, plain and in a production configuration: slotwire and Valkey
#
# ONLY is a regular expression that selects rows: get, set, incr, sessions, mget, cache-aside, cache-aside-s3fifo, inserts,
# inserts-s3fifo, memtier-1, memtier-10, ycsb-a, ycsb-b, replica-get.
# CONFIGS lists "plain", "production" (cluster, one replica, AOF, maxmemory, a restricted user) or both.
# AGAINST is a second slotwire binary to measure. VALKEY is the path of valkey-server, or "no" to skip it; by default it
# is taken from PATH or installed from conda-forge with micromamba.
# OTHER is the executable of a further server that speaks RESP. It runs like Valkey, but only in the plain configuration
# and not in replica-get. Use ONLY to select the rows whose commands it has. It gets a Redis configuration file, unless
# OTHER_ARGS gives its arguments, in which {ip}, {port} and {maxmemory} are replaced. It then needs no INFO command.
# POLICY is the eviction policy of cache-aside and inserts. KEYS replaces each workload's number of keys.
# With several ROUNDS, each figure is from the round with the median CPU time.
# EXTRA holds further directives for slotwire, separated by ';'.
# PROFILE is a directory for slotwire's samples. With it, the run also prints cycles per request by stage. That needs a
# binary with line tables (meson configure -Dc_args=-g1), and bench/workloads/stages.py can then list single functions.
# All servers of a row run at the same time, so the memtier rows need about 12 GB of memory.

only=$ONLY configs=$CONFIGS seconds=$SECONDS_PER_RUN rounds=$ROUNDS keys=$KEYS
against=$AGAINST valkey=$VALKEY policy=$POLICY extra=$EXTRA
profile=$PROFILE other=$OTHER other_args=$OTHER_ARGS
client=$build_dir/bench/workloads/slotwire-workload
rows=(get replica-get set incr sessions mget cache-aside cache-aside-s3fifo inserts inserts-s3fifo memtier-1 memtier-10
  ycsb-a ycsb-b)
ns=swbench-$$
in_ns() { ip netns exec "$ns" "$@"; }
cli() { in_ns redis-cli -h "10.79.0.$1" "${@:2}"; }
is_slotwire() { [[ ${nodes[$1]% *} =~ ^(slotwire|against)$ ]]; }

# The client's namespace has a bridge. slotwire joins it with a TAP device, each other server with a veth pair.
network_up() {
  namespace_add "$ns"
  ip -n "$ns" link add br0 address 02:00:00:00:79:fe up type bridge forward_delay 0
  ip -n "$ns" addr add 10.79.0.254/24 dev br0
  for i in "${!nodes[@]}"; do
    ! is_slotwire "$i" || continue
    namespace_add "$ns-$i"
    ip -n "$ns" link add "veth$i" up master br0 type veth peer name eth0 netns "$ns-$i"
    ip -n "$ns-$i" link set eth0 up
    ip -n "$ns-$i" addr add "10.79.0.$i/24" dev eth0
  done
}

# await DESCRIPTION PATTERN COMMAND...: repeats the command until its output matches.
await() {
  local until=$((SECONDS + 60))
  until [[ $("${@:3}" 2>&1) =~ $2 ]]; do
    [ $SECONDS -lt $until ] || die "timed out waiting for $1: $(tail -n 3 "$work"/server-*/log)"
    kill -0 "${started[-1]}" 2> /dev/null || die "the server has exited: $(tail -n 3 "$work"/server-*/log)"
    sleep 0.02
  done
}

# other_start I CPU: starts the server OTHER. Only a row that evicts limits its memory to less than 8 GB.
other_start() {
  local dir=$work/server-$1 maxmemory words args
  maxmemory=$(awk '$1 == "maxmemory" {last = $2} END {print last}' "$dir/conf")
  words=${other_args//\{ip\}/10.79.0.$1} words=${words//\{port\}/6379} words=${words//\{maxmemory\}/${maxmemory:-8gb}}
  read -r -a args <<< "$words"
  start "$dir/log" ip netns exec "$ns-$1" env -C "$dir" taskset -c "$2" "$other" "${args[@]:-$dir/conf}"
}

# node_start I CPU DIRECTIVE...: starts node I at 10.79.0.I and sets pids[I].
node_start() {
  local i=$1 cpu=$2 server=${nodes[$1]% *} dir=$work/server-$1
  mkdir "$dir"
  printf '%s\n' "dir $dir" 'save ""' 'protected-mode no' 'shutdown-timeout 0' "${@:3}" > "$dir/conf"
  if [ "$server" = valkey ]; then
    start "$dir/log" ip netns exec "$ns-$i" taskset -c "$cpu" "$valkey" "$dir/conf"
  elif [ "$server" = other ]; then
    other_start "$i" "$cpu"
  else
    printf '%s\n' "nic tap:sw$i" "ip 10.79.0.$i/24" "lcores $cpu-$cpu" 'packet-buffers 32768' 'idle adaptive' \
      "${extra//;/$'\n'}" >> "$dir/conf"
    # An older build to compare with may not know the directive.
    [ "$server" != slotwire ] && ! "$against" --help-all | grep -c cluster-bus-port-protected-mode > /dev/null ||
      echo 'cluster-bus-port-protected-mode no' >> "$dir/conf"
    start "$dir/log" ip netns exec "$ns" "$([ "$server" = slotwire ] && echo "$node_binary" || echo "$against")" "$dir/conf"
    await "the TAP device" 'Ready to accept' cat "$dir/log"
    ip -n "$ns" link set "sw$i" master br0 up
  fi
  pids[i]=${started[-1]}
  await "a reply to PING" PONG in_ns timeout 1 redis-cli -h "10.79.0.$i" ping
}

nodes_stop() {
  while [ ${#started[@]} != 0 ]; do stop_last; done
  ip -n "$ns" neigh flush dev br0
  rm -rf "$work"/server-*
  pids=()
}

is_production() { [ "${nodes[$1]#* }" = production ]; }
has_replica() { [ -n "${pids[$1 + 1]:-}" ]; }

# pair_start I ROW: starts the primary I and, if it needs one, its replica I + 1. The measured node has CPU 0; the other
# one shares CPU 1 with the client.
pair_start() {
  local i=$1 row=$2 directives=('repl-diskless-sync-delay 0') cpu=0
  if is_production "$i"; then
    directives+=('maxmemory 8gb' "maxmemory-policy $policy" 'cluster-enabled yes' 'appendonly yes'
      'appendfsync everysec' 'aof-write-before-reply no'
      'auto-aof-rewrite-percentage 0' 'client-output-buffer-limit replica 2gb 0 0'
      'user app on >secret ~key:* +@read +@write +@connection -@dangerous')
  fi
  case $row in cache-aside* | inserts*) directives+=('maxmemory 128mb' "maxmemory-policy $policy") ;; esac
  if [[ $row = *-s3fifo ]] && is_slotwire "$i"; then directives+=('maxmemory-policy allkeys-s3fifo'); fi
  [ "$row" != replica-get ] || cpu=1
  node_start "$i" $cpu "${directives[@]}"
  if is_production "$i"; then
    cli "$i" cluster addslotsrange 0 16383 > /dev/null
    node_start $((i + 1)) $((1 - cpu)) "${directives[@]}" 'appendonly no'
    cli $((i + 1)) cluster meet "10.79.0.$i" 6379 > /dev/null
    await "the cluster handshake" '^OK' cli $((i + 1)) cluster replicate "$(cli "$i" cluster myid)"
  elif [ "$row" = replica-get ]; then
    node_start $((i + 1)) 0 "replicaof 10.79.0.$i 6379"
  fi
}

pair_await() {
  if is_production "$1"; then
    await "the cluster" cluster_state:ok cli "$1" cluster info
    await "the cluster" cluster_state:ok cli $(($1 + 1)) cluster info
  fi
  has_replica "$1" || return 0
  await "the replica" state=online cli "$1" info replication
  await "the replica" master_link_status:up cli $(($1 + 1)) info replication
}

# client_run ROW OPTION...: runs the client on all primaries, or on their replicas if ROW is replica-get.
client_run() {
  local row=$1 run=(--keys "$keys" "${@:2}") workload=${1%-s3fifo} i target
  case $row in memtier-*) workload=memtier run+=(--pipeline "${row#*-}") ;; replica-get) workload='get' ;; esac
  for i in "${primaries[@]}"; do
    target=$i
    [ "$row" != replica-get ] || target=$((i + 1))
    run+=(--server "10.79.0.$target" --pid "${pids[target]}")
    if [[ ${nodes[i]} = other* && -n $other_args ]]; then run+=(--no-info); fi
    if [ "$target" = "$i" ] && has_replica "$i"; then run+=(--wait); fi
    if is_production "$i"; then run+=(--cluster --setup 'AUTH app secret'); fi
    if is_production "$i" && [ "$target" != "$i" ]; then run+=(--setup READONLY); fi
    if [[ -n $profile && ${nodes[i]} = slotwire* && $* != *'--seconds 0' ]]; then
      # Shared libraries have other addresses in each round.
      sed 's/^/map /' "/proc/${pids[target]}/maps" >> "$profile/$row.${nodes[i]#* }.samples"
      run+=(--samples "$profile/$row.${nodes[i]#* }.samples")
    fi
  done
  in_ns taskset -c 1 "$client" "${run[@]}" "$workload" || die "$row failed: $(tail -n 3 "$work"/server-*/log)"
}

# measure ROW OPTION...: appends "CONFIG ROW SERVER ns polling_ns requests/s hit_ratio" for each primary to the results.
measure() {
  local i result
  client_run "$@" --seconds "$seconds" > "$work/row"
  for i in "${primaries[@]}"; do
    read -r -u 3 result
    # A second full resync would distort the measurement.
    ! has_replica "$i" || [[ $(cli "$i" info stats) =~ sync_full:1[^0-9] ]] || die "a replica was disconnected during $1"
    echo "${nodes[i]#* } $1 ${nodes[i]% *} $result" >> "$work/results"
    say "  $1, ${nodes[i]}: ${result%% *} ns" >&2
  done 3< "$work/row"
}

# measure_group GROUP: a group is one row, or both memtier rows, which share their large data set.
measure_group() {
  local i row primaries=("${primaries[@]}")
  [[ -z $other || $1 != replica-get ]] || unset 'primaries[-1]'
  for i in "${primaries[@]}"; do pair_start "$i" "$1"; done
  for i in "${primaries[@]}"; do pair_await "$i"; done
  case $1 in
    memtier)
      client_run memtier --seconds 0
      for row in "${rows[@]}"; do [[ $row != memtier-* ]] || measure "$row" --no-fill; done
      ;;
    replica-get)
      client_run get --seconds 0
      measure replica-get --no-fill
      ;;
    *) measure "$1" ;;
  esac
  nodes_stop
}

for config in $configs; do
  [[ $config =~ ^(plain|production)$ ]] || die "unknown configuration '$config' in CONFIGS"
done
servers=(slotwire) pids=() nodes=() primaries=()
[ -z "$against" ] || servers+=(against)
[ "$valkey" = no ] || { find_valkey; servers+=(valkey); }
mapfile -t rows < <(printf '%s\n' "${rows[@]}" | grep -E -- "$only")
[ ${#rows[@]} != 0 ] || die "no row matches ONLY='$only'"
if [ -n "$profile" ]; then
  [[ $(readelf -SW "$node_binary") = *.debug_line* ]] || die "PROFILE needs a binary with line tables: meson configure $build_dir -Dc_args=-g1"
  mkdir -p "$profile"
  rm -f "$profile"/*.samples
fi
# nodes[I] is "SERVER CONFIG". A primary has an odd I, and its replica the next one.
for config in $configs; do
  for server in "${servers[@]}"; do
    i=$((${#nodes[@]} + 1))
    primaries+=("$i") nodes[i]="$server $config" nodes[i + 1]="$server $config"
  done
done
if [ -n "$other" ]; then
  other=$(realpath -es "$(command -v "$other")" 2> /dev/null) || die "OTHER is not an executable"
  [[ $configs = *plain* ]] || die "OTHER needs the configuration 'plain' in CONFIGS"
  i=$((${#nodes[@]} + 1))
  primaries+=("$i") nodes[i]="other plain"
fi
network_up
for ((round = 0; round < rounds; round++)); do
  for group in $(printf '%s\n' "${rows[@]/#memtier-*/memtier}" | uniq); do measure_group "$group"; done
done
python3 "$root/bench/workloads/report.py" "$build_dir/workloads.svg" < "$work/results"
if [ -n "$profile" ]; then
  cp "$work/results" "$profile/results"
  python3 "$root/bench/workloads/stages.py" "$profile"
  taskset -c 0 "$build_dir/bench/workloads/miss-cost"
fi
