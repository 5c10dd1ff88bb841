#!/usr/bin/env bash
# Atomic slot migration under writes, next to Valkey: duration, write pause, redirects, GET latency and extra memory
#
# CASES: "small" and "large" move MB megabytes of values, ROUNDS times. "handovers" moves one slot HANDOVERS times.
# Every measurement gets a new pair of servers, each with one CPU for all its threads and child processes.
. "$root/bench/lib.sh"

cases=${CASES:-small large handovers} megabytes=${MB:-1000} rounds=${ROUNDS:-3} handovers=${HANDOVERS:-200}
valkey=${VALKEY:-}
export SLOTWIRE_LAB=bench-move
export SLOTWIRE_EXTRA="cluster-enabled yes;cluster-node-timeout 60000;cluster-allow-replica-migration no"
lab() { "$root/scripts/lab" "$@"; }

find_valkey
servers=(slotwire)
[ "$valkey" = no ] || servers+=(valkey)
lab up 2 bench
trap 'lab down; bench_end' EXIT
# Valkey's nodes are on the same bridge as slotwire's, each behind a veth pair.
for i in 1 2; do
  lab node $i kill
  ip netns add "swbench-move$i"; namespaces+=("swbench-move$i")
  ip link add eth0 netns "swbench-move$i" type veth peer name "valkey$i" netns "slotwire-$SLOTWIRE_LAB"
  ip -n "swbench-move$i" addr add "10.77.0.1$i/24" dev eth0
  ip -n "swbench-move$i" link set eth0 up
  lab exec ip link set "valkey$i" master br0 up
done

# NAME_start I: starts an empty node, and appends its address and process ID to $pair.
slotwire_start() {
  rm -f "$(lab node "$1" dir)/nodes.conf"
  lab node "$1" start
  pair+=("10.77.0.$1" "$(lab node "$1" pid)")
}
valkey_start() {
  start "$work/valkey$1.log" ip netns exec "swbench-move$1" "$valkey" --bind "10.77.0.1$1" --protected-mode no \
    --save "" --dir "$(mktemp -d -p "$work")" --enable-debug-command yes --cluster-enabled yes \
    --cluster-node-timeout 60000 --cluster-allow-replica-migration no
  pair+=("10.77.0.1$1" $!)
  wait_ping "10.77.0.1$1" 6379 lab exec
}
slotwire_stop() { lab node "$1" kill; }
valkey_stop() { stop_last; }
# NAME_copied: the megabytes that the source's child process did not share with it.
slotwire_copied() { say 0; } # it does not fork
valkey_copied() { grep -oP 'Fork CoW for .* peak \K[0-9]+' "$work/valkey1.log" | awk '{printf "%.0f", $1 * 1.048576}'; }

# measure SERVER CASE ARGUMENT...: appends lines "SERVER CASE quantity value unit" to the results.
measure() {
  local i pair=()
  for i in 1 2; do
    "$1_start" $i
    taskset -apc $((i - 1)) "${pair[-1]}" > /dev/null
  done
  lab exec python3 "$root/bench/migration.py" "${pair[@]}" "${@:3}" | sed "s/^/$1 $2 /" >> "$work/results"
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
