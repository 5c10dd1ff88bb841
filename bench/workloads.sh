#!/usr/bin/env bash
# User-space CPU time per request of cache workloads, plain and in a production configuration: slotwire and Valkey
#
# ONLY is a regular expression that selects rows: get, set, incr, sessions, mget, cache-aside, cache-aside-s3fifo, inserts,
# inserts-s3fifo, memtier-1, memtier-10, ycsb-a, ycsb-b, replica-get.
# CONFIGS lists "plain", "production" (cluster, one replica, AOF, maxmemory, a restricted user) or both.
# AGAINST is a second slotwire binary to measure. VALKEY is the path of valkey-server, or "no" to skip it; by default it
# is taken from PATH or installed from conda-forge with micromamba.
# POLICY is the eviction policy of cache-aside and inserts. KEYS replaces each workload's number of keys.
# With several ROUNDS, each figure is from the round with the median CPU time.
# EXTRA holds further directives for slotwire, separated by ';'.
# PROFILE is a directory for "perf record" data of slotwire's measured phases; PROFILE_FLAGS are passed to perf.
. "$root/bench/lib.sh"

only=${ONLY:-.} configs=${CONFIGS:-plain production} seconds=${SECONDS_PER_RUN:-1.5} rounds=${ROUNDS:-1} keys=${KEYS:-0}
against=${AGAINST:-} valkey=${VALKEY:-} policy=${POLICY:-allkeys-lru} extra=${EXTRA:-}
profile=${PROFILE:-} profile_flags=${PROFILE_FLAGS:--e cpu-clock:u}
client=$build_dir/bench/workloads/slotwire-workload
rows=(get replica-get set incr sessions mget cache-aside cache-aside-s3fifo inserts inserts-s3fifo memtier-1 memtier-10
  ycsb-a ycsb-b)
primary=10.79.0.1 replica=10.79.0.2
ns=swbench-$$
in_ns() { ip netns exec "$ns" "$@"; }
cli() { in_ns redis-cli -h "$@"; }

# The client's namespace has a bridge. slotwire joins it with a TAP device, Valkey with a veth pair.
network_up() {
  ip netns add "$ns"
  namespaces+=("$ns")
  ip -n "$ns" link add br0 address 02:00:00:00:79:fe up type bridge forward_delay 0
  ip -n "$ns" addr add 10.79.0.254/24 dev br0
  for i in 1 2; do
    ip netns add "$ns-$i"
    namespaces+=("$ns-$i")
    ip -n "$ns" link add "veth$i" up master br0 type veth peer name eth0 netns "$ns-$i"
    ip -n "$ns-$i" link set eth0 up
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

# server_start SERVER I CPU DIRECTIVE...: starts a server at 10.79.0.I and sets pids[I].
server_start() {
  local server=$1 i=$2 cpu=$3 dir=$work/server-$2
  mkdir "$dir"
  printf '%s\n' "dir $dir" 'save ""' 'protected-mode no' 'shutdown-timeout 0' "${@:4}" > "$dir/conf"
  if [ "$server" = valkey ]; then
    ip -n "$ns-$i" addr add "10.79.0.$i/24" dev eth0
    start "$dir/log" ip netns exec "$ns-$i" taskset -c "$cpu" "$valkey" "$dir/conf"
  else
    # With busy polling every idle iteration costs the same, so the client can subtract them.
    printf '%s\n' "nic tap:sw$i" "ip 10.79.0.$i/24" "lcores $cpu-$cpu" 'packet-buffers 32768' \
      "idle $([ "$cpu" = 0 ] && echo busy || echo adaptive)" "${extra//;/$'\n'}" >> "$dir/conf"
    start "$dir/log" ip netns exec "$ns" "$([ "$server" = slotwire ] && echo "$node_binary" || echo "$against")" "$dir/conf"
    await "the TAP device" 'Ready to accept' cat "$dir/log"
    ip -n "$ns" link set "sw$i" master br0 up
  fi
  pids[i]=${started[-1]}
  await "a reply to PING" PONG in_ns timeout 1 redis-cli -h "10.79.0.$i" ping
}

servers_stop() {
  while [ ${#started[@]} != 0 ]; do stop_last; done
  for i in 1 2; do ip -n "$ns-$i" addr flush dev eth0; done
  ip -n "$ns" neigh flush dev br0
  rm -rf "$work"/server-*
}

# servers_start SERVER CONFIG ROW: the measured server has CPU 0; the other one shares CPU 1 with the client.
servers_start() {
  local server=$1 config=$2 row=$3 directives=() cpu=0
  [ "$config" = plain ] || directives=('maxmemory 8gb' "maxmemory-policy $policy" 'cluster-enabled yes' 'appendonly yes'
    'auto-aof-rewrite-percentage 0' 'repl-diskless-sync-delay 0' 'client-output-buffer-limit replica 2gb 0 0'
    'user app on >secret ~key:* +@read +@write +@connection -@dangerous')
  case $row in cache-aside* | inserts*) directives+=('maxmemory 128mb' "maxmemory-policy $policy") ;; esac
  case $row in *-s3fifo) directives+=('maxmemory-policy allkeys-s3fifo') ;; esac
  [ "$row" != replica-get ] || cpu=1
  server_start "$server" 1 $cpu "${directives[@]}"
  if [ "$config" = production ]; then
    cli $primary cluster addslotsrange 0 16383 > /dev/null
    server_start "$server" 2 $((1 - cpu)) "${directives[@]}" 'appendonly no'
    cli $replica cluster meet $primary 6379 > /dev/null
    await "the cluster handshake" '^OK' cli $replica cluster replicate "$(cli $primary cluster myid)"
    await "the cluster" cluster_state:ok cli $primary cluster info
    await "the cluster" cluster_state:ok cli $replica cluster info
  elif [ "$row" = replica-get ]; then
    cli $primary config set repl-diskless-sync-delay 0 > /dev/null
    server_start "$server" 2 0 "replicaof $primary 6379"
  else
    return 0
  fi
  await "the replica" state=online cli $primary info replication
  await "the replica" master_link_status:up cli $replica info replication
}

# replica_caught_up: fails if the replica has needed a second full resync, which would distort the measurement.
replica_caught_up() {
  [ "$(printf 'set key:last 1\nwait 1 30000\n' | cli $primary | tail -n 1)" = 1 ] || die "the replica does not catch up"
  [[ $(cli $primary info stats) =~ sync_full:1[^0-9] ]] || die "the replica was disconnected during the run"
}

# measure SERVER CONFIG ROW: appends "CONFIG ROW SERVER ns polling_ns requests/s hit_ratio" to the results.
measure() {
  local server=$1 config=$2 row=$3 workload=${3%-s3fifo} target=1 result
  local run=(in_ns taskset -c 1 "$client" --keys "$keys")
  [ "$config" = plain ] || run+=(--cluster --setup 'AUTH app secret')
  case $row in memtier-*) workload=memtier ;; replica-get) workload='get' ;; esac
  # The two memtier rows share their large data set.
  if [ "$running" != "$server $config memtier" ] || [ "$workload" != memtier ]; then
    servers_stop
    servers_start "$server" "$config" "$row"
    running="$server $config $workload"
    if [[ $row =~ memtier|replica ]]; then "${run[@]}" --server $primary --pid "${pids[1]}" --seconds 0 "$workload"; fi
  fi
  case $row in
    memtier-*) run+=(--no-fill --pipeline "${row#*-}") ;;
    replica-get) run+=(--no-fill) target=2 ;;
  esac
  [ "$config $row" != "production replica-get" ] || run+=(--setup READONLY)
  [[ ${#started[@]} = 1 || ! $row =~ memtier|replica ]] || replica_caught_up
  [ -z "$profile" ] || [ "$server" != slotwire ] ||
    run+=(--during "exec perf record -q -B -N $profile_flags -p ${pids[target]} -o '$profile/$row-$config.data'")
  result=$("${run[@]}" --server "10.79.0.$target" --pid "${pids[target]}" --seconds "$seconds" "$workload") ||
    die "$row failed on $server ($config): $(tail -n 3 "$work/server-$target/log")"
  [ ${#started[@]} = 1 ] || replica_caught_up
  echo "$config $row $server $result" >> "$work/results"
  say "  $row, $config, $server: ${result%% *} ns" >&2
}

# measure_group SERVER CONFIG GROUP: a group is one row, or both memtier rows. Only slotwire runs the S3-FIFO rows.
measure_group() {
  local row
  for row in "${rows[@]}"; do
    [[ ${row/#memtier-*/memtier} = "$3" && ($1 = slotwire || $row != *-s3fifo) ]] || continue
    measure "$1" "$2" "$row"
  done
}

for config in $configs; do
  [[ $config =~ ^(plain|production)$ ]] || die "unknown configuration '$config' in CONFIGS"
done
servers=(slotwire) pids=() running=''
[ -z "$against" ] || servers+=(against)
[ "$valkey" = no ] || { find_valkey; servers+=(valkey); }
[ -z "$profile" ] || mkdir -p "$profile"
mapfile -t rows < <(printf '%s\n' "${rows[@]}" | grep -E "$only")
[ ${#rows[@]} != 0 ] || die "no row matches ONLY='$only'"
network_up
# The machine's speed drifts, so the figures of one row are measured one after the other.
for ((round = 0; round < rounds; round++)); do
  for group in $(printf '%s\n' "${rows[@]/#memtier-*/memtier}" | uniq); do
    for config in $configs; do
      for server in "${servers[@]}"; do measure_group "$server" "$config" "$group"; done
    done
  done
done
servers_stop
python3 "$root/bench/workloads/report.py" "$build_dir/workloads.svg" < "$work/results"
