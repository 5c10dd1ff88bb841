#!/usr/bin/env bash
# An active-backup bond of two af_packet ports, connected to two switches below a core switch, all Linux bridges.
set -euo pipefail
# shellcheck source=tests/lib/lone_node.sh
. "$(dirname "$0")/../../lib/lone_node.sh"
netns=test-bond-$$
namespaces=("$netns")
ip netns add "$netns"
inside() { ip netns exec "$netns" "$@"; }

inside sysctl -qw net.ipv6.conf.default.disable_ipv6=1
inside ip link set lo up
inside ip link add core address 02:00:00:00:88:fe up type bridge forward_delay 0 mcast_snooping 0
inside ip addr add 10.88.0.254/24 dev core
for i in 0 1; do
  inside ip link add switch$i up type bridge forward_delay 0 mcast_snooping 0
  inside ip link add down$i type veth peer name up$i
  inside ip link add member$i type veth peer name cable$i
  inside ip link set down$i master core up
  inside ip link set up$i master switch$i up
  inside ip link set cable$i master switch$i gso_max_segs 1 up
  inside ip link set member$i arp off mtu 1600 up
done
nic=bond:af_packet:member0,af_packet:member1,mode=active-backup
interfaces() { inside ip -o link | grep -o 'member[01]@.*' | grep -oE 'mtu [0-9]+|link/ether [^ ]+|PROMISC'; }
before=$(interfaces)

echo "a missing member is named, by the node and by the doctor"
missing=(--nic "bond:af_packet:member0,af_packet:absent,mode=lacp" --ip 10.88.0.1/24 --dir "$work")
! inside "$binary" "${missing[@]}" > "$work/refusal.log" 2>&1 || fail "the node started"
grep -q "nic af_packet:absent: there is no such interface" "$work/refusal.log" || fail "no reason"
! inside "$binary" doctor "${missing[@]}" > "$work/doctor.log" 2>&1 || fail "the doctor found nothing"
grep -q "there is no interface absent" "$work/doctor.log" || fail "the doctor did not check the second member"
grep -q "^Bond member 0: member0" "$work/doctor.log" || fail "the doctor did not list the members"

echo "failover"
node_start "$netns" --nic "$nic" --ip 10.88.0.1/24 --lcores 2 --bind 127.0.0.1 --metrics-port 9121
inside python3 "$root/tests/lab/nics/bond.py" "$work/node.log"
[ "$(interfaces)" = "$before" ] || fail "the interfaces have changed: $(interfaces)"

echo "a node and its guard work without the first link, and with CAP_NET_RAW only"
node_stop
inside ip link set cable0 down
printf '#!/bin/sh\nexec setpriv --bounding-set -all,+net_raw,+ipc_lock,+dac_override %q "$@"\n' "$binary" > "$work/limited"
chmod +x "$work/limited"
binary=$work/limited node_start "$netns" --nic "$nic" --ip 10.88.0.1/24 --bind 127.0.0.1
inside timeout 60 redis-cli -h 10.88.0.1 blpop queue 0 > /dev/null 2>&1 &
client=$!
for _ in $(seq 300); do [[ $(inside redis-cli info clients) != *blocked_clients:1* ]] || break; sleep 0.1; done
kill -KILL "$node"
wait "$node" || true
code=0
wait "$client" || code=$?
[ $code = 1 ] || fail "the client's connection was not reset: $code"
rm "$work/node.log"
binary=$work/limited node_start "$netns" --nic "$nic" --ip 10.88.0.1/24
[ "$(inside timeout 60 redis-cli -h 10.88.0.1 ping)" = PONG ] || fail "no answer on the second link"
node_stop
[ "$(interfaces)" = "$before" ] || fail "the interfaces have changed: $(interfaces)"

echo "a member that is deleted and created again stays out of service"
inside ip link set cable0 up
node_start "$netns" --nic "$nic" --ip 10.88.0.1/24 --bind 127.0.0.1
shows() {
  for _ in $(seq 300); do
    [[ $(inside redis-cli info slotwire) != *$1* ]] || return 0
    sleep 0.1
  done
  fail "INFO lacks $1"
}
shows bond_degraded:0
inside ip link del member1
inside ip link add member1 up type veth peer name cable1
inside ip link set cable1 master switch1 up
shows member1,state=failed
shows bond_degraded:1
for _ in $(seq 300); do ! grep -q "interface has been removed" "$work/node.log" || break; sleep 0.1; done
grep -q "af_packet:member1: the interface has been removed.*Restart the node" "$work/node.log" || fail "no warning"
[ "$(inside timeout 60 redis-cli -h 10.88.0.1 ping)" = PONG ] || fail "no answer on the first link"
inside ip link set cable0 down
shows link_up:0
node_stop
