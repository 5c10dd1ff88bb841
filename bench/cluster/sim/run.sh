# Simulated cluster bus with 10 to 2,000 nodes: idle traffic and CPU use, and the time until all nodes agree on a failover
# CLUSTER_SIM_NODES selects the sizes. CLUSTER_SIM_MODES may have "ring" (no broadcast), "rumour" (only the broadcast) and
# "both" (as in production). The rows are kept in CLUSTER_SIM_ROWS, for the plot of scripts/bench gossip.

bench=$build_dir/tests/sim/cluster-sim-bench
rows=$work/rows
plot=$CLUSTER_SIM_PLOT
say "Node timeout 15 s; half of the nodes are replicas. Traffic and CPU use (of the cluster state machine) are per node."
say "Bytes include 78 per message for TCP/IP headers and ACKs."
printf '%6s %-7s %12s %12s %12s %10s %10s %9s %8s\n' nodes mode '50% reached' 'all reached' 'bytes/s' \
  'msgs/s' 'us/msg' 'bytes/msg' 'core %'
for nodes in $CLUSTER_SIM_NODES; do
  seconds=15 # two rounds of heartbeats
  [ "$nodes" -ge 1000 ] || seconds=60
  for mode in $CLUSTER_SIM_MODES; do
    line=$("$bench" "$nodes" "$mode" "$seconds")
    printf '%s\n' "$line" >> "$rows"
    printf '%s\n' "$line" | awk '{printf "%6s %-7s %9s ms %9s ms %12s %10s %10s %9s %8s\n", $1, $2, $3, $4, $5, $6, $7, $8, $9}'
  done
done
while read -r nodes mode _ all bytes _ cpu _ core; do
  say "cluster-sim ${mode}_${nodes}_converged $all ms"
  say "cluster-sim ${mode}_${nodes}_bytes_per_node $bytes B/s"
  say "cluster-sim ${mode}_${nodes}_cpu_per_message $cpu us"
  say "cluster-sim ${mode}_${nodes}_core $core %"
done < "$rows"
cp "$rows" "$CLUSTER_SIM_ROWS"
python3 "$root/bench/cluster/sim/plot.py" "$plot" < "$rows"
say "plot: $plot"
