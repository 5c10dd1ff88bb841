#!/usr/bin/env bash
# What scripts/lab promises: two nodes on one bridge, start, stop, kill, pause, resume; a flood while paused; node to
# node traffic; a configuration of one's own; what it says of a lab that is down.
set -euo pipefail
root=$(cd "$(dirname "$0")/../../.." && pwd)
export SLOTWIRE_LAB=test-nodes-$$
lab() { "$root/scripts/lab" "$@"; }
trap 'code=$?; lab down; exit $code' EXIT
cli() { lab exec timeout 10 redis-cli -h "10.77.0.$1" "${@:2}"; }
expect() { # WANTED CMD...
  local wanted=$1 got; shift
  got=$("$@") || true
  [ "$got" = "$wanted" ] || { echo "FAIL: $*: wanted '$wanted', got '$got'"; exit 1; }
  echo "ok   $* -> $got"
}
# After its first reply, ping waits only for two round trips, whatever -W says. So each request has its own ping.
pings() { for _ in 1 2 3; do lab exec ping -c 1 -W 10 -q "$@" | grep ' 0% packet loss' > /dev/null; done; }

lab up 2 standalone
expect OK cli 1 set k v1
expect OK cli 2 set k v2
expect v1 cli 1 get k
expect v2 cli 2 get k

echo "only the lcore runs on its CPU, unless the nodes of the host leave no CPU spare"
python3 - "$(lab node 1 pid)" "$(lab node 2 pid)" << 'END'
import os, sys
given, nodes = os.sched_getaffinity(0), []
for pid in sys.argv[1:]:
    spare = os.sched_getaffinity(int(pid))
    masks = [os.sched_getaffinity(int(tid)) for tid in os.listdir(f"/proc/{pid}/task")]
    pinned = [mask for mask in masks if mask != spare]
    assert len(pinned) == 1 or len(given) == 1, masks
    nodes.append((set().union(*pinned), spare))
    assert spare == given or not spare & pinned[0], masks
# The node that started later knows both lcores.
lcores = nodes[0][0] | nodes[1][0]
assert any(spare == given or not spare & lcores for _, spare in nodes), nodes
END

echo "the kernel pings both nodes, IPv4 and IPv6"
pings 10.77.0.1
pings 10.77.0.2
pings -6 fd77::1
expect PONG lab exec timeout 10 redis-cli -h fd77::2 ping

echo "paused, flooded, resumed (no signal kills a node whose queue ran over)"
lab node 1 pause
lab exec timeout 3 ping -f -c 20000 -W 1 -q 10.77.0.1 > /dev/null 2>&1 || true
lab node 1 resume
expect v1 cli 1 get k

echo "killed and started again: empty, same address; the neighbour was never gone"
lab node 1 kill
expect v2 cli 2 get k
lab node 1 start
expect "" cli 1 get k
expect OK cli 1 set k again

echo "stopped in order: its clients see the end, not silence"
lab node 2 stop
grep -qi 'bye' "/tmp/slotwire-$SLOTWIRE_LAB/node-2/slotwire.log" || { echo "FAIL: no orderly end in the log"; exit 1; }
expect again cli 1 get k

echo "SIGTERM and start at once: the start waits for the end"
kill -TERM "$(lab node 1 pid)"
lab node 1 start
expect PONG cli 1 ping
[[ $(lab node 1 start 2>&1) == *"is already running"* ]] || { echo "FAIL: a second start"; exit 1; }
[[ $(lab exec 2>&1 || true) == *'run a command in the lab'* ]] || { echo "FAIL: exec without a command"; exit 1; }

echo "a small MTU takes the kernel side's IPv6 away; with the next it is there again; jumbo frames, too"
conf=/tmp/slotwire-$SLOTWIRE_LAB/node-1/slotwire.conf
value=/tmp/slotwire-$SLOTWIRE_LAB/value
head -c 1000000 /dev/urandom | base64 > "$value"
for mtu in 1000 9000 1500; do
  lab node 1 stop
  echo "mtu $mtu" >> "$conf"
  lab node 1 start
  lab exec ping -M 'do' -s $((mtu - 28)) -c 1 -W 5 -q 10.77.0.1 | grep ' 0% packet loss' > /dev/null
  cli 1 -x set value < "$value" | grep -qx OK
  cli 1 --raw get value | cmp -n "$(stat -c %s "$value")" - "$value"
done
pings -6 fd77::1

echo "down, by the quick start's --stop: every verb says so"
"$root/scripts/quickstart" --stop | grep "Stopped lab '$SLOTWIRE_LAB'" > /dev/null || { echo "FAIL: --stop ended another lab"; exit 1; }
"$root/scripts/quickstart" --stop | grep "nothing to stop" > /dev/null || { echo "FAIL: a second --stop"; exit 1; }
expect "lab '$SLOTWIRE_LAB' is down" lab status
for verb in "node 1 pid" "node 1 start" "exec true"; do
  # shellcheck disable=SC2086  # words
  expect "lab: lab '$SLOTWIRE_LAB' is down; start it with 'scripts/lab up N'" bash -c '"$@" 2>&1' - "$root/scripts/lab" $verb
done

echo "a configuration of one's own: its lcores count"
own=$(mktemp /tmp/slotwire-own.XXXXXX)
trap 'code=$?; rm -f "$own"; lab down; exit $code' EXIT
printf 'include %s/configs/lab/standalone.conf\nlcores 2\n' "$root" > "$own"
lab up 1 "$own"
expect lcores:2 bash -c "'$root/scripts/lab' exec redis-cli -h 10.77.0.1 info slotwire | tr -d '\r' | grep ^lcores:"
