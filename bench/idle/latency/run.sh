# Mock NICs without RX interrupts: median latency with idle adaptive against idle busy, and idle CPU use

profiles=$PROFILES turns=$TURNS
[ "$(nproc)" -ge 2 ] || die "the lcore and the client need a CPU each"
for profile in $profiles; do
  SLOTWIRE_MOCK=$profile lab up 1 standalone > /dev/null
  lab exec taskset -c 1 python3 "$root/bench/idle/latency/measure.py" "$(lab node 1 pid)" "$turns" |
    while read -r metric value unit; do figure "${profile}_$metric" "$value" "$unit"; done
  lab down
done
