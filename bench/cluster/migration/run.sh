# Atomic slot migration under writes, next to Valkey: duration, write pause, redirects, GET latency and extra memory
#
# CASES: "small" and "large" move MB megabytes of values, ROUNDS times. "handovers" moves one slot HANDOVERS times.
# Every measurement gets a new pair of servers, each with one CPU for all its threads and child processes.
. "$root/bench/lib/pair.sh"

cases=$CASES megabytes=$MB rounds=$ROUNDS handovers=$HANDOVERS
valkey=$VALKEY
export SLOTWIRE_EXTRA="cluster-enabled yes;cluster-node-timeout 60000;cluster-allow-replica-migration no"

find_valkey
servers=(slotwire)
[ "$valkey" = no ] || servers+=(valkey)
pair_lab_up

# NAME_copied: the megabytes that the source's child process did not share with it.
slotwire_copied() { say 0; } # it does not fork
valkey_copied() { grep -oP 'Fork CoW for .* peak \K[0-9]+' "$work/valkey1.log" | awk '{printf "%.0f", $1 * 1.048576}'; }

# measure SERVER CASE ARGUMENT...: appends lines "SERVER CASE quantity value unit" to the results.
measure() {
  local i pair=()
  for i in 1 2; do
    "$1_start" $i --cluster-enabled yes --cluster-node-timeout 60000 --cluster-allow-replica-migration no
    taskset -apc $((i - 1)) "${pair[-1]}" > /dev/null
  done
  lab exec python3 "$root/bench/cluster/migration/measure.py" "${pair[@]}" "${@:3}" | sed "s/^/$1 $2 /" >> "$work/results"
  [ "$3" != bulk ] || say "$1 $2 copy_on_write $("$1_copied") MB" >> "$work/results"
  for i in 1 2; do "$1_stop" $i; done
}

for case in $cases; do
  count=$rounds
  case $case in
    small) arguments=(bulk $((megabytes * 5000)) 200 20000) ;;
    large) arguments=(bulk $((megabytes * 10)) 100000 200) ;;
    handovers) arguments=(handovers "$handovers") count=1 ;;
    *) die "unknown case '$case'; CASES takes small, large and handovers" ;;
  esac
  for ((round = 0; round < count; round++)); do
    # The servers take turns at going first.
    for ((turn = 0; turn < ${#servers[@]}; turn++)); do
      measure "${servers[(round + turn) % ${#servers[@]}]}" "$case" "${arguments[@]}"
    done
  done
done

values() { awk -v s="$1" -v c="$2" -v q="$3" '$1 == s && $2 == c && $3 == q {print $4}' "$work/results"; }
quantities() { awk '$1 == "slotwire" && !seen[$2, $3]++ {print $2, $3, $5}' "$work/results"; }

printf '%-42s' "median (range)"; printf ' %-26s' "${servers[@]}"; say
quantities | while read -r case quantity unit; do
  printf '%-10s %-24s %-6s' "$case" "$quantity" "$unit"
  for server in "${servers[@]}"; do
    printf ' %-26s' "$(values "$server" "$case" "$quantity" | median) ($(values "$server" "$case" "$quantity" | range))"
  done
  say
done
say
quantities | while read -r case quantity unit; do
  ours=$(values slotwire "$case" "$quantity" | median)
  case $quantity in
    duration)
      [ "$valkey" = no ] ||
        figure "${case}_duration_to_valkey" "$(ratio "$ours" "$(values valkey "$case" duration | median)")" x ;;
    get_p99.9_to_usual | resident_growth | *_pause_p99) figure "${case}_$quantity" "$ours" "$unit" ;;
  esac
done
