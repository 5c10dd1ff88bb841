#!/usr/bin/env bash
# A narrow link between two routers, and clients who know nothing of it: the node learns of it from the routers, and its
# large replies arrive, with real routers and both families.
set -euo pipefail
. "$(dirname "$0")/../../lib/lone_node.sh"
near=test-near-$$ far=test-far-$$ client=test-client-$$
namespaces=("$near" "$far" "$client")

router() { # NETNS: one that forwards
  ip netns add "$1"
  ip netns exec "$1" sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1
  # A router cannot resolve a next hop while its link-local address is tentative.
  ip netns exec "$1" sysctl -qw net.ipv6.conf.all.accept_dad=0 net.ipv6.conf.default.accept_dad=0
}
link() { # NETNS DEVICE NETWORK HOST MTU
  ip -n "$1" addr add "10.$3.0.$4/24" dev "$2"
  ip -n "$1" addr add "fd$3::$4/64" dev "$2" nodad
  ip -n "$1" link set "$2" mtu "$5" up
}
route() { # NETNS NETWORK VIA-NETWORK VIA-HOST
  ip -n "$1" route add "10.$2.0.0/24" via "10.$3.0.$4"
  ip -n "$1" route add "fd$2::/64" via "fd$3::$4"
}
router "$near"
router "$far"
ip netns add "$client"
ip link add narrow netns "$near" type veth peer name narrow netns "$far"
ip link add wide netns "$far" type veth peer name wide netns "$client"
link "$near" narrow 61 1 1300
link "$far" narrow 61 2 1300
link "$far" wide 62 1 1500
link "$client" wide 62 2 1500
route "$near" 62 61 2
route "$far" 60 61 1
route "$client" 60 62 1

node_start "$near" --nic tap:sw0 --ip 10.60.0.1/24 --gateway 10.60.0.254 --ip6 fd60::1/64 --gateway6 fd60::254 \
  --unixsocket "$work/s"
link "$near" sw0 60 254 1500

head -c 3000000 /dev/urandom > "$work/big"
timeout 20 redis-cli -s "$work/s" -x set big < "$work/big" | grep -qx OK
reduced() { timeout 10 redis-cli -s "$work/s" info slotwire | tr -d '\r' | sed -n 's/^tcp_pmtu_reduced://p'; }
for host in 10.60.0.1 fd60::1; do
  before=$(reduced)
  ip netns exec "$client" timeout 30 redis-cli -h "$host" --raw get big | head -c 3000000 | cmp - "$work/big" ||
    fail "$host: other bytes came, or none"
  [ "$(reduced)" -gt "$before" ] || fail "$host: nothing was too big: nothing tested"
  echo "ok   3 MB from $host through a link with an MTU of 1300"
done

# A black hole: the routers' errors do not reach the node.
ip netns exec "$near" nft 'add table inet hole; add chain inet hole out { type filter hook output priority 0; };
  add rule inet hole out icmp type destination-unreachable drop; add rule inet hole out icmpv6 type packet-too-big drop'
black_holes() { timeout 10 redis-cli -s "$work/s" info slotwire | tr -d '\r' | sed -n 's/^tcp_pmtu_black_holes://p'; }
for host in 10.60.0.1 fd60::1; do
  before=$(black_holes) told=$(reduced)
  ip netns exec "$client" timeout 120 redis-cli -h "$host" --raw get big | head -c 3000000 | cmp - "$work/big" ||
    fail "$host: the reply did not pass the black hole"
  [ "$(reduced)" = "$told" ] || fail "$host: an ICMP error reached the node"
  [ "$(black_holes)" -gt "$before" ] || fail "$host: no black hole was counted"
  echo "ok   3 MB from $host through a black hole"
done
node_stop
