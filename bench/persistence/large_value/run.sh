# The longest write to one value of ELEMENTS elements while BGSAVE or a migration sends it, next to Valkey
#
# Every measurement gets a new pair of servers, each with one CPU for all its threads and child processes.
# VALKEY is the path of valkey-server, or "no".
. "$root/bench/lib/pair.sh"

types=$TYPES elements=$ELEMENTS valkey=$VALKEY
export SLOTWIRE_EXTRA="cluster-enabled yes;cluster-node-timeout 60000;cluster-allow-replica-migration no"

find_valkey
servers=(slotwire)
[ "$valkey" = no ] || servers+=(valkey)
pair_lab_up

printf '%-10s %-10s %-9s %14s %12s %9s %9s\n' type during server "longest write" p99 duration writes
for type in $types; do
  for server in "${servers[@]}"; do
    rm -f "$(lab node 1 dir)/dump.rdb"
    pair=()
    for i in 1 2; do
      "${server}_start" $i --cluster-enabled yes --cluster-node-timeout 60000 --cluster-allow-replica-migration no
      taskset -apc $((i - 1)) "${pair[-1]}" > /dev/null
    done
    lab exec python3 "$root/bench/persistence/large_value/measure.py" "${pair[0]}" "${pair[2]}" "$type" "$elements" > "$work/result"
    for i in 1 2; do "${server}_stop" $i; done
    while read -r during longest p99 seconds writes; do
      printf '%-10s %-10s %-9s %11s ms %9s ms %7s s %9s\n' "$type" "$during" "$server" "$longest" "$p99" "$seconds" "$writes"
      [ "$server" = valkey ] || figure "${type}_${during}_longest_write" "$longest" ms >> "$work/figures"
    done < "$work/result"
  done
done
say
cat "$work/figures"
