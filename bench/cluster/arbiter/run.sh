# The cost of an arbiter: failover time and write latency against its distance, and its CPU time and memory when idle
# A run takes about four minutes. bench/lib/link_relay.c delays the arbiter's packets.

count=$COUNT timeout_ms=$TIMEOUT_MS seconds=$SECONDS_PER_RUN
export SLOTWIRE_LAB_KERNEL=3 SLOTWIRE_EXTRA_3="cluster-arbiter yes"
export SLOTWIRE_EXTRA="cluster-node-timeout $timeout_ms;sync-replication yes;min-sync-replicas 0"

lab up 7 cluster
# The arbiter moves between br0 and these bridges, each of which is behind a relay.
for link in rtt-50 rtt-100; do
  start "$work/$link.log" "$root/scripts/lab" exec "$build_dir/bench/link-relay" $link $link-near $link-far 1
  lab wait ready cat "$work/$link.log" > /dev/null
  lab exec ip -batch - <<T
link add $link up type bridge forward_delay 0 mcast_snooping 0
link set $link-near master br0 up
link set $link-far master $link up
T
done
lab exec python3 "$root/bench/cluster/arbiter/measure.py" "$count" "$timeout_ms" "$seconds"
