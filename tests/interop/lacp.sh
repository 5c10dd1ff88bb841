#!/usr/bin/env bash
# An LACP bond of two af_packet ports against the userspace bond of Open vSwitch, which runs in the test's namespace.
set -euo pipefail
PATH=$PATH:/usr/sbin
command -v ovs-vswitchd > /dev/null || { echo "needs openvswitch-switch"; exit 77; }
[ -e /dev/net/tun ] || { echo "needs /dev/net/tun"; exit 77; }
# shellcheck source=tests/lib/lone_node.sh
. "$(dirname "$0")/../lib/lone_node.sh"
netns=test-lacp-$$
namespaces=("$netns")
ip netns add "$netns"
inside() { ip netns exec "$netns" "$@"; }

export OVS_RUNDIR=$work OVS_DBDIR=$work OVS_LOGDIR=$work OVS_SYSCONFDIR=$work
inside sysctl -qw net.ipv6.conf.default.disable_ipv6=1
inside ip link set lo up
for i in 0 1; do
  inside ip link add member$i type veth peer name cable$i
  inside ip link set member$i arp off up
  inside ip link set cable$i arp off up
done
ovsdb-tool create
inside ovsdb-server --remote="punix:$work/db.sock" --detach --log-file -vconsole:off
inside ovs-vswitchd --disable-system --pidfile --detach --log-file -vconsole:off
# The slow LACP rate tolerates a stalled machine. The clients use the bridge's own port, in the node's VLAN.
inside ovs-vsctl --timeout=120 add-br switch -- set bridge switch datapath_type=netdev -- set port switch tag=7 \
  -- add-bond switch channel cable0 cable1 lacp=off bond_mode=active-backup
inside ip addr add 10.88.0.254/24 dev switch
inside ip link set switch up

options=(--nic "bond:af_packet:member0,af_packet:member1,mode=lacp" --ip 10.88.0.1/24 --vlan 7 --lcores 2 --bind 127.0.0.1)
node_start "$netns" "${options[@]}" --metrics-port 9121 --hz 1
inside python3 "$root/tests/interop/lacp.py" "$work/node.log"
node_stop

echo "the guard of a killed node negotiates LACP to reset the connections"
inside ovs-vsctl --timeout=120 del-br other -- del-port cable0 -- add-bond switch channel cable0 cable1 lacp=active
node_start "$netns" "${options[@]}"
answers() { [ "$(inside timeout 5 redis-cli -h 10.88.0.1 ping 2> /dev/null)" = PONG ]; }
for _ in $(seq 60); do ! answers || break; sleep 0.5; done
inside timeout 120 redis-cli -h 10.88.0.1 blpop queue 0 > /dev/null 2>&1 &
client=$!
is_blocked() { [[ $(inside redis-cli info clients) = *blocked_clients:1* ]]; }
for _ in $(seq 300); do ! is_blocked || break; sleep 0.1; done
is_blocked || fail "the client has not connected"
kill -KILL "$node"
node='' code=0
wait "$client" || code=$?
[ $code = 1 ] || fail "the client's connection was not reset: $code"
