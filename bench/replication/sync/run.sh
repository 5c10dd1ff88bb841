# Cost of synchronous replication: throughput, latency and failover time, against asynchronous replication and Valkey's WAIT
#
# Each of ROUNDS rounds measures every load for DURATION seconds. FAILOVERS primaries are killed in each mode.

rounds=$ROUNDS duration=$DURATION failovers=$FAILOVERS valkey=$VALKEY
export SLOTWIRE_EXTRA="cluster-enabled yes;cluster-node-timeout 5000;cluster-allow-replica-migration no;\
repl-diskless-sync-delay 0"

find_valkey
client=$(dirname "$valkey")/valkey-benchmark
[[ $("$client" --help 2>&1) == *"command sequence"* ]] || die "needs valkey-benchmark 9 or later next to valkey-server"
lab up 5 bench

# Valkey's primary and replica are on the same bridge as slotwire's, each behind a veth pair.
for i in 1 2; do
  lab_host_add "swbench-sync$i" "$i"
  start "$work/valkey$i.log" ip netns exec "swbench-sync$i" taskset -c $((i - 1)) "$valkey" --bind "10.77.0.1$i" \
    --protected-mode no --save "" --repl-diskless-sync-delay 0 --dir "$(mktemp -d -p "$work")"
  wait_ping "10.77.0.1$i" 6379 lab exec
done

lab exec python3 "$root/bench/replication/sync/measure.py" "$client" "$rounds" "$duration" "$failovers" > "$work/results"

values() { awk -v q="$1" '$1 == q {print $2}' "$work/results"; }
quantities() { awk '!seen[$1]++ {print $1, $3}' "$work/results"; }
printf '\n%-36s %12s   %s\n' "" median range
quantities | while read -r quantity unit; do
  printf '%-36s %12s   %s\n' "$quantity, $unit" "$(values "$quantity" | median)" "$(values "$quantity" | range)"
done
say
quantities | while read -r quantity unit; do figure "$quantity" "$(values "$quantity" | median)" "$unit"; done
