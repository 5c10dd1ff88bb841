# Failover of several primaries that die at the same time, against the failover of one
#
# Each case is PRIMARIES:KILLED:VALKEY, where VALKEY of the surviving primaries are Valkey nodes.

cases=$CASES count=$COUNT
export SLOTWIRE_EXTRA="cluster-node-timeout 5000;repl-diskless-sync-delay 0"
export LAB_DIR=/tmp/slotwire-$SLOTWIRE_LAB

for case in $cases; do
  IFS=: read -r primaries killed valkey <<< "$case"
  peer=()
  if [ "$valkey" != 0 ]; then
    program=$(peer_path valkey-9.1) || exit
    say_peer "$program"
    peer=("$root/tests/lib/with_peer" valkey-9.1)
  fi
  : > "$work/runs"
  for ((run = 0; run < count; run++)); do
    lab up $((primaries - valkey + killed + 1)) cluster > /dev/null
    "${peer[@]}" "$root/scripts/lab" exec python3 "$root/bench/cluster/lost_rack/measure.py" "$primaries" "$killed" "$valkey" "$run" >> "$work/runs"
    lab down > /dev/null
  done
  one=$(cut -d' ' -f1 "$work/runs" | median) all=$(cut -d' ' -f2 "$work/runs" | median)
  figure "${case//:/_}_one" "$one" ms
  figure "${case//:/_}_last" "$all" ms
  figure "${case//:/_}_ratio" "$(ratio "$all" "$one")" x
done
