# A rate-limited ACL user that sends as fast as it can: its rate, and the latency of another user

measure() { lab exec taskset -c "$(($(nproc) - 1))" python3 "$root/bench/latency/user_limits/measure.py" "$RATE" "$@"; }

lab up 1 standalone
measure latency "$ROUNDS" "$build_dir/bench/slotwire-ping-probe"
measure rates "$DURATION"
lab down
SLOTWIRE_LAB_LCORES=4 lab up 1 standalone
measure rates "$DURATION"
