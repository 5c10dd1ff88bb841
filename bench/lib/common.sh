# Shared by the benchmarks; scripts/bench sources it before each. Everything started here is ended here.
started=()
work=$(mktemp -d /tmp/slotwire-bench.XXXXXX)
hugepages_before=''

lab() { "$root/scripts/lab" "$@"; }

bench_end() {
  ! needs lab || lab down || true
  for pid in "${started[@]:-}"; do [ -z "$pid" ] || { kill "$pid" && kill -CONT "$pid"; } 2> /dev/null || true; done
  wait 2> /dev/null || true
  [ -z "$hugepages_before" ] || echo "$hugepages_before" > /proc/sys/vm/nr_hugepages
  namespaces_delete
  rm -rf "$work"
}
namespaces=()
trap bench_end EXIT
trap 'exit 130' INT TERM

# start LOG CMD...: in the background; the process id is in $!.
start() { local log=$1; shift; "$@" > "$log" 2>&1 < /dev/null & started+=($!); }
stop_last() { local pid=${started[-1]}; kill "$pid" 2> /dev/null || true; wait "$pid" 2> /dev/null || true; unset 'started[-1]'; }

# namespace_add NAME...: creates network namespaces, which namespaces_delete or the benchmark's end removes.
namespace_add() {
  local ns
  for ns; do ip netns add "$ns"; namespaces+=("$ns"); done
}
namespaces_delete() {
  local ns
  for ns in "${namespaces[@]}"; do ip netns del "$ns" 2> /dev/null || true; done
  namespaces=()
}
loopback_namespace_add() { namespace_add "$1"; ip -n "$1" link set lo up; }

# lab_host_add NAME I: creates a namespace at 10.77.0.1I, behind a veth pair on the lab's bridge.
lab_host_add() {
  namespace_add "$1"
  ip link add eth0 netns "$1" type veth peer name "valkey$2" netns "slotwire-$SLOTWIRE_LAB"
  ip -n "$1" addr add "10.77.0.1$2/24" dev eth0
  ip -n "$1" link set eth0 up
  lab exec ip link set "valkey$2" master br0 up
}

# relay_between NEAR FAR LINK DEVICE SEED: creates two namespaces, whose devices DEVICE0 and DEVICE1 link-relay connects.
relay_between() {
  local between=$1-relay ends=("$1" "$2") i
  namespace_add "$between"
  start "$work/relay.log" ip netns exec "$between" "$build_dir/bench/link-relay" "$3" "${4}0" "${4}1" "$5"
  for ((i = 0; i < 100; i++)); do grep -q ready "$work/relay.log" && break; sleep 0.05; done
  grep -q ready "$work/relay.log" || die "the relay did not start: $(cat "$work/relay.log")"
  for i in 0 1; do
    loopback_namespace_add "${ends[i]}"
    ip -n "$between" link set "$4$i" netns "${ends[i]}"
    ip -n "${ends[i]}" link set "$4$i" up
  done
}

# need_hugepages N: of 2 MiB each, beside those that others use.
need_hugepages() {
  local all free
  hugepages_before=${hugepages_before:-$(cat /proc/sys/vm/nr_hugepages)}
  # With those that others hold after the setting was lowered.
  all=$(awk '/HugePages_Total/ {print $2}' /proc/meminfo)
  free=$(awk '/HugePages_Free/ {print $2}' /proc/meminfo)
  [ "$free" -ge "$1" ] || echo $((all + $1 - free)) > /proc/sys/vm/nr_hugepages
  [ "$(awk '/HugePages_Free/ {print $2}' /proc/meminfo)" -ge "$1" ] || die "cannot reserve $1 free hugepages of 2 MiB"
}

# peer_path NAME: the path of a server of tests/lib/with_peer, in the directory that also has its other programs.
peer_path() {
  local found
  found=$("$root/tests/lib/with_peer" "$1" sh -c 'command -v redis-server') || die "cannot find $1${found:+: $found}"
  # Follows only with_peer's link: Debian's server is itself a link to a program that checks its own name.
  (cd "${found%/*}" && realpath --no-symlinks "$(readlink "$found")")
}

# peer_label PROGRAM: the product and the version that the server reports, such as valkey-9.1.0.
peer_label() { "$1" --version | awk '{sub(/^v=/, "", $3); print tolower($1) "-" $3}'; }
say_peer() { say "Comparison server: $(peer_label "$1")"; }

# find_valkey: sets $valkey to the path of valkey-server, unless it is set already, and prints its version.
find_valkey() {
  [ "$valkey" != no ] || return 0
  [ -n "$valkey${SLOTWIRE_VALKEY_DIR:-}" ] || valkey=$(command -v valkey-server) || true
  [ -n "$valkey" ] || valkey=$(peer_path valkey-9.1) || die "set VALKEY to the path of valkey-server, or to 'no'"
  say_peer "$valkey"
}

# with_servers "NAME..." COMMAND...: runs the command in a new network namespace, and appends LABEL=PROGRAM for each server.
with_servers() {
  local server program named_programs=() ns=swbench-$$
  for server in $1; do
    program=$node_binary
    if [ "$server" != slotwire ]; then
      program=$(peer_path "$server") || exit
      server=$(peer_label "$program")
    fi
    named_programs+=("$server=$program")
  done
  loopback_namespace_add "$ns"
  ip netns exec "$ns" "${@:2}" "${named_programs[@]}"
}

# ratio A B: A/B with two digits.
ratio() { awk -v a="$1" -v b="$2" 'BEGIN {printf "%.2f", (b > 0 ? a / b : 0)}'; }
figure() { printf '%s %s %s %s\n' "$name" "$1" "$2" "$3"; }
median() { sort -n | awk '{v[NR] = $1} END {print NR % 2 ? v[(NR + 1) / 2] : (v[NR / 2] + v[NR / 2 + 1]) / 2}'; }
range() { sort -n | awk 'NR == 1 {low = $1} {high = $1} END {print low "-" high}'; }

# rss PID: its resident memory in bytes.
rss() { awk '/^VmRSS/ {printf "%.0f\n", $2 * 1024}' "/proc/$1/status"; }
# ran_ns PID: the CPU time of all its threads.
ran_ns() { cat /proc/"$1"/task/*/schedstat | awk '{ns += $1} END {printf "%.0f", ns}'; }

wait_ping() { # host port [command prefix...]
  local host=$1 port=$2 i; shift 2
  for ((i = 0; i < 200; i++)); do
    [ "$("$@" timeout 1 redis-cli -h "$host" -p "$port" ping 2> /dev/null)" = PONG ] && return 0
    sleep 0.05
  done
  die "no reply to PING from $host:$port"
}

# redis_bench PREFIX... -- redis-benchmark's arguments: requests per second of the one test.
redis_bench() { "$@" --csv 2> /dev/null | tail -1 | cut -d, -f2 | tr -d '"'; }

# redis_behind_veth OPTION...: a stock server on core 0 at 10.78.0.1, port 6379, in the namespace swbench-a; clients are in
# swbench-b, at the other end of a veth pair. Its process is the last of started.
redis_behind_veth() {
  namespace_add swbench-a swbench-b
  ip link add swb0 netns swbench-a type veth peer name swb1 netns swbench-b
  ip -n swbench-a addr add 10.78.0.1/24 dev swb0; ip -n swbench-a link set swb0 up
  ip -n swbench-b addr add 10.78.0.2/24 dev swb1; ip -n swbench-b link set swb1 up
  start "$work/redis.log" ip netns exec swbench-a taskset -c 0 redis-server --port 6379 --bind 10.78.0.1 \
    --protected-mode no --save "" --appendonly no --dir "$work" "$@"
  wait_ping 10.78.0.1 6379 ip netns exec swbench-b
}

# lcore_thread PID: prints the thread ID of a node's first lcore.
lcore_thread() { grep -l rte-worker "/proc/$1/task/"*/comm | head -1 | cut -d/ -f5; }

# probe_table KEY...: prints these elements of the array "result", each of which is the output of slotwire-ping-probe.
probe_table() {
  local key row='%-14s %8s %8s %8s %8s   %8s %8s %8s %8s %4s%%\n'
  say
  say "Latency in us. Left: all requests. Right: requests during which the server thread was not preempted, and their share."
  # shellcheck disable=SC2059  # one format for all rows
  printf "$row" "" p50 p99 p99.9 max p50 p99 p99.9 max ""
  # shellcheck disable=SC2086,SC2059,SC2154  # nine words, from the caller's array
  for key; do printf "$row" "$key" ${result[$key]}; done
  say
}
