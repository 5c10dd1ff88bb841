# A storm of CLUSTER SLOTS, SHARDS and NODES in a large cluster: the control thread's CPU time and queueing delay
#
# One node starts from a nodes.conf with NODES members, half of them replicas. The others do not exist. CLIENTS clients
# repeat each command. Another client sends CLUSTER MYID, which waits in the control thread's mailbox as a vote would.
# AGAINST is a second slotwire binary to measure; its replies must be the same. The clients, which parse the
# replies, usually limit the rate. The time per request includes the control thread's other work.

nodes=$NODES clients=$CLIENTS seconds=$SECONDS_PER_RUN against=$AGAINST

printf '%s\n' 'cluster-enabled yes' 'cluster-node-timeout 600000' 'save ""' 'protected-mode no' 'idle adaptive' \
  'empty-primary-restart serve' "unixsocket $work/socket" > "$work/conf"
for server in slotwire ${against:+against}; do
  SLOTWIRE_BINARY=$([ "$server" = slotwire ] && echo "$node_binary" || echo "$against")
  export SLOTWIRE_BINARY
  lab up 1 "$work/conf" > /dev/null
  lab node 1 stop
  python3 "$root/bench/cluster/storm/measure.py" nodes "$nodes" > "$(lab node 1 dir)/nodes.conf"
  lab node 1 start
  python3 "$root/bench/cluster/storm/measure.py" storm "$work/socket" "$(lab node 1 pid)" "$clients" "$seconds" |
    sed "s/^/$name ${server}_/" | tee -a "$work/figures"
  lab down
done
[ "$(awk '/_replies / {print $3}' "$work/figures" | sort -u | wc -l)" = 1 ] || die "the replies of the two binaries differ"
