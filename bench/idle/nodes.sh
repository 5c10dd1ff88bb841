# Idle nodes: CPU use and latency of the first PING on TAP; CPU use and resident memory on kernel sockets

nodes=$NODES seconds=$SECONDS_PER_RUN
lab up "$nodes" standalone
ticks() { awk '{print $14 + $15}' "/proc/$1/stat"; }
declare -A before
for ((i = 1; i <= nodes; i++)); do before[$i]=$(ticks "$(lab node $i pid)"); done
sleep "$seconds"
worst=0
for ((i = 1; i <= nodes; i++)); do
  used=$(awk -v a="${before[$i]}" -v b="$(ticks "$(lab node $i pid)")" -v s="$seconds" -v hz="$(getconf CLK_TCK)" \
    'BEGIN {printf "%.2f", (b - a) * 100 / hz / s}')
  worst=$(awk -v a="$used" -v b="$worst" 'BEGIN {print (a > b ? a : b)}')
  say "node $i: $used % of a core"
done
first=$(lab exec python3 - "$nodes" <<'P'
import socket, sys, time
times = []
for r in range(20):
    for i in range(1, int(sys.argv[1]) + 1):
        s = socket.create_connection(("10.77.0.%d" % i, 6379))
        s.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        time.sleep(0.01)
        t = time.perf_counter()
        s.sendall(b"PING\r\n")
        assert s.recv(100) == b"+PONG\r\n"
        times.append((time.perf_counter() - t) * 1e6)
        s.close()
times.sort()
print("%.0f %.0f" % (times[len(times) // 2], times[int(len(times) * 0.99)]))
P
)
lab down

# On kernel sockets: one standalone node, and a cluster of three. A new cluster needs some seconds to become quiet.
ns=swbench-$$
loopback_namespace_add "$ns"
for port in {7000..7003}; do
  mkdir "$work/$port"
  start "$work/$port/log" ip netns exec "$ns" "$node_binary" --nic kernel --bind 127.0.0.1 --port "$port" --save '' \
    --dir "$work/$port" --cluster-enabled "$([ "$port" = 7000 ] && echo no || echo yes)"
  wait_ping 127.0.0.1 "$port" ip netns exec "$ns"
done
ip netns exec "$ns" redis-cli --cluster create 127.0.0.1:{7001..7003} --cluster-yes > /dev/null
sleep 12
for pid in "${started[@]}"; do before[$pid]=$(ran_ns "$pid"); done
sleep "$seconds"

highest() { sort -n | tail -1; }
status_mb() { awk -v field="$2:" '$1 == field {printf "%.1f\n", $2 * 1024 / 1e6}' "/proc/$1/status"; }

# kernel_figures NAME PID...: prints the highest values among the processes. The part of the resident set that is not
# anonymous depends on the linker and on the state of the page cache.
kernel_figures() {
  local label=$1 pid
  shift
  figure "${label}_cpu" "$(for pid; do ratio $(($(ran_ns "$pid") - ${before[$pid]})) "${seconds}e7"; echo; done | highest)" "%"
  figure "${label}_rss" "$(for pid; do status_mb "$pid" VmRSS; done | highest)" MB
  figure "${label}_rss_anonymous" "$(for pid; do status_mb "$pid" RssAnon; done | highest)" MB
}

say
kernel_figures kernel "${started[0]}"
kernel_figures kernel_cluster "${started[@]:1}"
figure cpu_worst "$worst" "%"
figure first_ping_p50 "${first% *}" us
figure first_ping_p99 "${first#* }" us
