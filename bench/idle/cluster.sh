# CPU use and wake-ups of the nodes of an idle cluster of six, next to Redis

seconds=$SECONDS_PER_RUN
settle_seconds=12

# usage PID: nanoseconds on a CPU and voluntary context switches, over all threads.
usage() {
  awk 'FILENAME ~ /schedstat$/ {ns += $1} /^voluntary_ctxt_switches/ {n += $2} END {printf "%.0f %d\n", ns, n}' \
    "/proc/$1"/task/*/schedstat "/proc/$1"/task/*/status
}

# measure NAME PID...: prints the figures of the busiest process.
measure() {
  local server=$1 pid worst
  local -A before
  shift
  sleep "$settle_seconds"
  for pid; do before[$pid]=$(usage "$pid"); done
  sleep "$seconds"
  worst=$(for pid; do echo "${before[$pid]} $(usage "$pid")"; done |
    awk -v s="$seconds" '{printf "%.2f %.0f\n", ($3 - $1) / s / 1e7, ($4 - $2) / s}' | sort -n | tail -1)
  figure "${server}_cpu_worst" "${worst% *}" "%"
  figure "${server}_wakeups" "${worst#* }" /s
}

lab up 6 cluster
lab exec redis-cli --cluster create 10.77.0.{1..6}:6379 --cluster-replicas 1 --cluster-yes > /dev/null
mapfile -t pids < <(for i in {1..6}; do lab node "$i" pid; done)
measure slotwire "${pids[@]}"

for port in {7001..7006}; do
  start "$work/$port.log" ip netns exec "slotwire-$SLOTWIRE_LAB" redis-server --port "$port" --bind 127.0.0.1 \
    --dir "$work" --save "" --dbfilename "$port.rdb" --cluster-enabled yes --cluster-config-file "$port.conf" \
    --cluster-node-timeout 5000 --repl-diskless-sync-delay 0
  wait_ping 127.0.0.1 "$port" lab exec
done
lab exec redis-cli --cluster create 127.0.0.1:{7001..7006} --cluster-replicas 1 --cluster-yes > /dev/null
measure redis "${started[@]}"
