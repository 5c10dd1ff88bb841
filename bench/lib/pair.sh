# Two slotwire nodes and two Valkey nodes on one bridge, for the comparisons that need a pair.

# Creates the lab, with no node running. Valkey's nodes are each behind a veth pair.
pair_lab_up() {
  local i
  lab up 2 bench
  for i in 1 2; do
    lab node $i kill
    lab_host_add "sw$SLOTWIRE_LAB$i" "$i"
  done
}

# NAME_start I VALKEY_OPTION...: starts an empty node, and appends its address and process ID to $pair.
slotwire_start() {
  rm -f "$(lab node "$1" dir)/nodes.conf"
  lab node "$1" start
  pair+=("10.77.0.$1" "$(lab node "$1" pid)")
}
valkey_start() {
  start "$work/valkey$1.log" ip netns exec "sw$SLOTWIRE_LAB$1" "$valkey" --bind "10.77.0.1$1" --protected-mode no \
    --save "" --dir "$(mktemp -d -p "$work")" --enable-debug-command yes "${@:2}"
  pair+=("10.77.0.1$1" $!)
  wait_ping "10.77.0.1$1" 6379 lab exec
}
slotwire_stop() { lab node "$1" kill; }
valkey_stop() { stop_last; }
