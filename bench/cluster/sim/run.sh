# Simulated cluster bus with 10 to 2,000 nodes: convergence time, traffic and CPU use for each gossip mode
# CLUSTER_SIM_NODES="10 100" selects smaller clusters. 1,000 nodes need 1.4 GB of memory and about 5 minutes per mode;
# 2,000 nodes need 5 GB and about 15 minutes per mode, or an hour in ring mode.

bench=$build_dir/tests/sim/cluster-sim-bench
rows=$work/rows
plot=$CLUSTER_SIM_PLOT
say "Node timeout 15 s; half of the nodes are replicas. Traffic and CPU use (of the cluster state machine) are per node."
printf '%6s %-7s %12s %12s %12s %10s %10s %9s %8s\n' nodes mode '50% reached' 'all reached' 'bytes/s' \
  'msgs/s' 'us/msg' 'entries' 'core %'
for nodes in $CLUSTER_SIM_NODES; do
  seconds=8 # a whole round of probes
  [ "$nodes" -ge 1000 ] || seconds=60
  for mode in rumour ring both; do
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
python3 "$root/bench/cluster/sim/plot.py" "$plot" < "$rows"
say "plot: $plot"
