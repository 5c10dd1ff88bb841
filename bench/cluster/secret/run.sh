# Idle CPU time and failover time of a cluster with a cluster secret, against one without
# Both clusters have three primaries and one replica, and run at the same time.

count=$COUNT seconds=$SECONDS_PER_RUN
export SLOTWIRE_EXTRA="cluster-node-timeout 5000;sync-replication yes;min-sync-replicas 0;repl-diskless-sync-delay 0"

openssl rand -hex 32 > "$work/secret"
for i in 5 6 7 8; do export "SLOTWIRE_EXTRA_$i=cluster-secret-file $work/secret"; done
lab up 8 cluster
lab exec python3 "$root/bench/cluster/secret/measure.py" "$count" "$seconds"
