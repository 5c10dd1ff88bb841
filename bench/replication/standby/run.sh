# A standby at another site: lag, first copy, failovers, switchovers, failback, and the cost for the active site
#
# docs/performance/standby.md describes the CASES. With SLOTWIRE_NODESIM, the case "kills" runs in the simulator.

cases=$CASES keys=$KEYS
export SLOTWIRE_LAB=bench-standby-$$
export SLOTWIRE_EXTRA="cluster-node-timeout 2000;repl-backlog-size $BACKLOG;packet-buffers 32768"
SLOTWIRE_EXTRA+=";user link on >secret %R~* +info +cluster;site-user link;site-password secret"

for case in $cases; do
  measure=(python3 "$root/bench/replication/standby/cases.py" "$case" "$build_dir/bench/link-relay" "$keys")
  if [ "$case" = kills ] && [ -n "${SLOTWIRE_NODESIM:-}" ]; then
    "$root/tests/lib/with_lab" 10 cluster "${measure[@]}" --simulated
    continue
  fi
  case $case in one_feed) nodes=2 ;; shard_cost) nodes=3 ;; *) nodes=10 ;; esac
  lab up "$nodes" cluster > /dev/null
  lab exec "${measure[@]}"
  lab down > /dev/null
done
