# Failover time from kill -9 of a primary to the first accepted write, and until client libraries recover
# LIBRARY_COUNT replaces COUNT for the libraries, and 0 skips them.

# Some 15 minutes; COUNT=1 TIMEOUTS=500 scripts/bench failover takes four. Libraries are measured at the last of the timeouts.
count=$COUNT
library_count=${LIBRARY_COUNT:-$count}
timeouts=$TIMEOUTS
export SLOTWIRE_EXTRA="cluster-node-timeout ${timeouts%% *};repl-diskless-sync-delay 0"
export LAB_DIR=/tmp/slotwire-$SLOTWIRE_LAB

lab up 8 cluster
# shellcheck disable=SC2086  # several words
lab exec python3 "$root/bench/cluster/failover/measure.py" "$count" $timeouts | tee "$work/runs"

# percentile P: of the numbers that come in.
percentile() { sort -n | awk -v p="$1" '{v[NR] = $1} END {i = int(NR * p / 100 + 0.9999); if (i < 1) i = 1; print v[i]}'; }
column() { awk -v kind="$1" -v timeout="$2" -v c="$3" '$1 == kind && $2 == timeout && $c != "-" {print $c}' "$work/runs"; }

printf '\n%-10s %-8s %8s %8s %8s   %s\n' "timeout" "" median p95 max "median ms until FAIL, vote request, election, first write"
for timeout in $timeouts; do
  for kind in node mixed redis; do
    steps=
    if [ $kind != redis ]; then
      for c in 4 5 6 3; do steps+=" $(column $kind "$timeout" $c | percentile 50)"; done
    fi
    printf '%-10s %-8s %8s %8s %8s  %s\n' "$timeout ms" $kind "$(column $kind "$timeout" 3 | percentile 50)" \
      "$(column $kind "$timeout" 3 | percentile 95)" "$(column $kind "$timeout" 3 | percentile 100)" "$steps"
  done
done
say
for timeout in $timeouts; do
  for kind in node mixed redis; do
    figure "${kind}_${timeout}_median" "$(column $kind "$timeout" 3 | percentile 50)" ms
    figure "${kind}_${timeout}_p95" "$(column $kind "$timeout" 3 | percentile 95)" ms
  done
done

((library_count > 0)) || exit 0
lab down
# shellcheck source=tests/interop/packages.sh
. "$root/tests/interop/packages.sh"
need_packages python3-redis
export HIREDIS_FAILOVER=$build_dir/tests/hiredis_failover
last=${timeouts##* }
export SLOTWIRE_EXTRA="cluster-node-timeout $last;repl-diskless-sync-delay 0"
lab up 4 cluster
lab exec python3 "$root/bench/cluster/failover/clients.py" "$library_count" "$last" | tee "$work/clients"

mapfile -t libraries < <(awk '$2 != "replica" {print $2}' "$work/clients" | sort -u)
# clients CASE LIBRARY COLUMN: the median, where never is longest.
clients() {
  awk -v c="$1" -v l="$2" -v n="$3" '$1 == c && $2 == l {print $n == "-" ? 1e9 : $n}' "$work/clients" | percentile 50 |
    sed 's/^1000000000$/-/'
}
printf '\n%-10s %-22s %8s %8s %10s %11s\n' "$last ms" "median until" write BLPOP SUBSCRIBE SSUBSCRIBE
for case in killed redis gone timeouts; do
  printf '%-10s %-22s %8s\n' $case "replica promoted" "$(clients $case replica 3)"
  for library in "${libraries[@]}"; do
    printf '%-10s %-22s %8s %8s %10s %11s\n' $case "$library" "$(clients $case "$library" 3)" "$(clients $case "$library" 4)" \
      "$(clients $case "$library" 5)" "$(clients $case "$library" 6)"
  done
done
say
for library in "${libraries[@]}"; do
  for case in killed redis; do
    took=$(clients $case "$library" 3)
    [ "$took" = - ] || figure "${case}_${library##*/}_write" "$took" ms
  done
done
