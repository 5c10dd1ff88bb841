#!/usr/bin/env bash
# Duplicate addresses, against the kernel and a second node, and the host requirements of host.py.
set -euo pipefail
# shellcheck source=tests/lib/lone_node.sh
. "$(dirname "$0")/../../lib/lone_node.sh"
ours=test-host-$$ theirs=test-other-$$
namespaces=("$ours" "$theirs")
other_mac=02:00:00:00:00:42 new_mac=02:00:00:00:00:43

begin() { # NETNS PORT SOCKET [OPTION...]
  node_start "$1" --nic "$2" --ip 10.88.0.1/24 --ip6 fd88::1/64 --unixsocket "$work/$3" "${@:4}"
}
field() { timeout 20 redis-cli -s "$work/$1" info slotwire | tr -d '\r' | sed -n "s/^$2://p"; }
await() { # DESCRIPTION COMMAND...
  local end=$((SECONDS + 90))
  until "${@:2}"; do
    [ $SECONDS -lt $end ] || fail "$1"
    sleep 0.1
  done
  echo "ok   $1"
}
duplicates() { [ "$(field "$1" duplicate_addresses)" = "$2" ]; }
logged() { grep -q "Duplicate address $1" "$work/node.log"; }
client_up() { # NETNS DEVICE
  ip netns exec "$1" sysctl -qw "net.ipv6.conf.$2.accept_dad=0"
  ip -n "$1" addr add 10.88.0.254/24 dev "$2"
  ip -n "$1" addr add fd88::254/64 dev "$2" nodad
  ip -n "$1" addr add fe80::254/64 dev "$2" nodad
  ip -n "$1" link set "$2" up
}
requirements() { ip netns exec "$1" python3 "$root/tests/lab/network/host.py" 10.88.0.1 fd88::1 "$2"; }
kernel_addresses() { # add|del
  ip -n "$theirs" addr "$1" 10.88.0.1/32 dev other
  ip -n "$theirs" addr "$1" fd88::1/128 dev other
}
# The kernel broadcasts an ARP request from the node's address.
kernel_claims() {
  ip netns exec "$theirs" python3 -c '
import socket
sock = socket.socket(type=socket.SOCK_DGRAM)
sock.bind(("10.88.0.1", 0))
sock.sendto(b"", ("10.88.0.77", 9))'
  [ "$(field a duplicate_addresses)" -gt 0 ]
}

ip netns add "$ours"
ip netns add "$theirs"
ip link add sw0 netns "$ours" type veth peer name other address $other_mac netns "$theirs"
ip netns exec "$ours" sysctl -qw net.ipv6.conf.sw0.disable_ipv6=1 # only the node may answer ff02::1
ip -n "$ours" link set sw0 up
client_up "$theirs" other

kernel_addresses add
begin "$ours" af_packet:sw0 a
await "both addresses are duplicates at startup" duplicates a 2
await "the log names the other host" logged "10.88.0.1: .*$other_mac"
await "also for IPv6" logged "fd88::1: .*$other_mac"
kernel_addresses del
requirements "$theirs" other
await "the alarm clears" duplicates a 0
await "the log says so" logged "10.88.0.1: .* has ended"
kernel_addresses add
await "a later conflict is detected" kernel_claims
kernel_addresses del

kill -KILL "$node"
wait "$node" || true
rm "$work/node.log"
begin "$ours" af_packet:sw0 a --mac $new_mac # the guard keeps the old MAC address
await "a restart next to the guard serves clients" \
  ip netns exec "$theirs" timeout 20 redis-cli -h 10.88.0.1 ping
sleep 3 # the duration of the probes
[ "$(field a net_address_conflicts)" = 0 ] || fail "the guard counts as a conflict"

# A second node with a copy of the configuration, including the MAC address.
first=$node second=$work/second
mkdir "$second"
work=$second begin "$theirs" af_packet:other b --mac $new_mac
await "the second node sees the first" duplicates second/b 2
await "the first node sees the second" duplicates a 2
work=$second node_stop
node=$first
node_stop

begin "$ours" tap:sw1 a --lcores 2
client_up "$ours" sw1
requirements "$ours" sw1
node_stop
