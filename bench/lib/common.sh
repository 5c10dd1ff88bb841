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
  for ns in "${namespaces[@]:-}"; do [ -z "$ns" ] || ip netns del "$ns" 2> /dev/null || true; done
  rm -rf "$work"
}
namespaces=()
trap bench_end EXIT
trap 'exit 130' INT TERM

# start LOG CMD...: in the background; the process id is in $!.
start() { local log=$1; shift; "$@" > "$log" 2>&1 < /dev/null & started+=($!); }
stop_last() { local pid=${started[-1]}; kill "$pid" 2> /dev/null || true; wait "$pid" 2> /dev/null || true; unset 'started[-1]'; }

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

# find_valkey: sets $valkey to the path of valkey-server, unless it is set already.
find_valkey() {
  [ -z "$valkey" ] || return 0
  valkey=$(command -v valkey-server) && return 0
  valkey=$build_dir/valkey/bin/valkey-server
  [ ! -x "$valkey" ] || return 0
  command -v micromamba > /dev/null || die "valkey-server is not in PATH; set VALKEY to its path or to 'no', or install micromamba"
  HOME=$work micromamba create --yes --quiet --root-prefix "$work/conda" --prefix "$build_dir/valkey" \
    --override-channels -c conda-forge valkey-server=9.1 > /dev/null || die "cannot install valkey-server from conda-forge"
}

# with_servers "NAME..." COMMAND...: runs the command in a new network namespace, and appends NAME=PROGRAM for each server.
with_servers() {
  local server program named_programs=() ns=swbench-$$
  for server in $1; do
    program=$node_binary
    if [ "$server" != slotwire ]; then
      program=$("$root/tests/lib/with_peer" "$server" sh -c 'command -v redis-server') || die "cannot find $server: $program"
    fi
    named_programs+=("$server=$program")
  done
  ip netns add "$ns"
  namespaces+=("$ns")
  ip -n "$ns" link set lo up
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
  # Those that another run has made are not ours to remove.
  for ns in swbench-a swbench-b; do ip netns add "$ns"; namespaces+=("$ns"); done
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
