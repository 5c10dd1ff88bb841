# Write rate during a full resync and a slow backup, and the duration and memory of a resync, next to Valkey
#
# MB lists the sizes of the data set, in random values of SIZE bytes. The primary, the replica and the clients share
# this machine's CPUs. Limits and compression have their defaults. DIRECTIVES adds to slotwire's. The plot goes to PLOT.
. "$root/bench/lib/pair.sh"

sizes=$MB size=$SIZE plot=$PLOT valkey=$VALKEY
export SLOTWIRE_EXTRA="repl-diskless-sync-delay 0;empty-primary-restart serve${DIRECTIVES:+;$DIRECTIVES}"

find_valkey
servers=(slotwire)
[ "$valkey" = no ] || servers+=(valkey)
pair_lab_up

for megabytes in $sizes; do
  for server in "${servers[@]}"; do
    pair=()
    for i in 1 2; do "${server}_start" $i --repl-diskless-sync-delay 0; done
    lab exec python3 "$root/bench/replication/resync/measure.py" "${pair[0]}" "${pair[2]}" "${pair[1]}" \
      $((megabytes * 1000000 / (size + 50))) "$size" "$work/$megabytes-$server.json" |
      while read -r quantity value unit; do figure "${server}_${megabytes}mb_$quantity" "$value" "$unit"; done
    for i in 1 2; do "${server}_stop" $i; done
  done
done
python3 "$root/bench/replication/resync/plot.py" "$work"/*.json > "$plot"
say "The plot is in $plot"
