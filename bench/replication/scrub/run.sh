# Replica scrub: finding four damaged keys among ten million, and the throughput that clients lose during a scrub
#
# CASES: "spread" has keys in all slots, and "tagged" has them all in one. The primary runs on CPU 0. The replica and
# the clients share CPU 1.

cases=$CASES keys=$KEYS pairs=$PAIRS
export SLOTWIRE_EXTRA="repl-diskless-sync-delay 0;client-output-buffer-limit replica 0 0 0;save \"\""

for case in $cases; do
  case $case in
    spread) prefix=key ;;
    tagged) prefix='{tag}' ;;
    *) die "unknown case '$case'; CASES takes spread and tagged" ;;
  esac
  lab up 2 bench > /dev/null
  lab exec python3 "$root/bench/replication/scrub/measure.py" "$prefix" "$keys" "$pairs" | while read -r quantity value unit; do
    figure "${case}_$quantity" "$value" "$unit"
  done
  lab down > /dev/null
done
