#!/usr/bin/env bash
# nic af_packet and af_xdp on one end of a veth pair, the kernel's clients on the other, as it stands when it is made:
# it leaves checksums and segmentation to devices that are not there.
set -euo pipefail
. "$(dirname "$0")/../../lib/lone_node.sh"
# The UMEM that DPDK's af_xdp driver creates is not deleted when the port is closed.
echo leak:xsk_umem__create > "$work/leaks"
export LSAN_OPTIONS=suppressions=$work/leaks
netns=test-veth-$$
namespaces=("$netns")
ip netns add "$netns"
inside() { ip netns exec "$netns" "$@"; }
cli() { inside timeout 20 redis-cli -h 10.88.0.1 "$@"; }

inside ip link add sw0 type veth peer name client
inside ip link set sw0 up
inside ip link set client up
inside ip addr add 10.88.0.254/24 dev client
head -c 3000000 /dev/urandom > "$work/big"

begin() { node_start "$netns" --nic "$1" --ip 10.88.0.1/24; }
large_value() {
  [ "$(cli -x set big < "$work/big")" = OK ] || fail "a large value did not arrive"
  cli --raw get big | head -c 3000000 | cmp - "$work/big" || fail "other bytes came back"
}
# A client that waits sees the end of its connection, and the next node serves at once.
dies() {
  begin "$1"
  inside timeout 20 redis-cli -h 10.88.0.1 blpop queue 0 > "$work/waits" 2>&1 &
  local client=$! code=0
  for _ in $(seq 100); do [[ $(cli info clients) != *blocked_clients:1* ]] || break; sleep 0.1; done
  kill -KILL "$node"
  wait "$client" || code=$?
  [ $code = 1 ] || fail "the client has not heard of the node's death: $code, $(cat "$work/waits")"
  rm "$work/node.log"
  begin "$1"
  [ "$(cli ping)" = PONG ] || fail "no answer after a death"
  node_stop
}

echo "af_xdp"
begin af_xdp:sw0
[ "$(cli ping)" = PONG ] || fail "no answer"
large_value
node_stop

echo "an address that the kernel has, too, is told of"
inside ip addr add 10.88.0.1/24 dev sw0
begin af_packet:sw0
grep -q "ip addr del 10.88.0.1/24 dev sw0" "$work/node.log" || fail "the log says nothing"
node_stop
inside ip addr del 10.88.0.1/24 dev sw0

echo "af_packet: what is too long for it is told of, with the remedy"
begin af_packet:sw0
[ "$(cli ping)" = PONG ] || fail "no answer"
for _ in $(seq 30); do
  inside timeout 2 redis-cli -h 10.88.0.1 -x set big < "$work/big" > /dev/null || true
  grep -q "ip link set PEER gso_max_segs 1" "$work/node.log" && break
  sleep 0.1
done
grep -q "ip link set PEER gso_max_segs 1" "$work/node.log" || fail "the log says nothing"
inside ip link set client gso_max_segs 1
large_value
node_stop

echo "af_packet: the link follows the carrier, and the metrics have the driver's counters"
inside ip link set lo up
node_start "$netns" --nic af_packet:sw0 --ip 10.88.0.1/24 --metrics-port 9121
shows() {
  for _ in $(seq 300); do
    [[ $(inside curl -s --noproxy '*' http://127.0.0.1:9121/metrics) != *$'\n'slotwire_$1* ]] || return 0
    sleep 0.1
  done
  fail "the metrics lack $1"
}
shows 'link_speed_bytes_per_second 1250000000'
shows 'port_xstats_total{name="rx_good_packets"}'
inside ip link set client down
shows 'link_up 0'
inside ip link set client up
shows 'link_up 1'
node_stop

# The node is stopped meanwhile, so that it never sees the name missing. The new interface also has the old index.
for kind in af_packet af_xdp tap; do
  echo "$kind: the link stays down when the interface is deleted and created again"
  [ $kind = tap ] || inside ip link add sw1 up type veth peer name far
  [ $kind = tap ] || inside ip link set far up
  node_start "$netns" --nic $kind:sw1 --ip 10.89.0.1/24 --metrics-port 9121
  shows 'link_up 1'
  index=$(inside cat /sys/class/net/sw1/ifindex)
  kill -STOP "$node"
  inside ip link del sw1
  inside ip link add sw1 index "$index" up type veth peer name far
  inside ip link set far up
  kill -CONT "$node"
  shows 'link_up 0'
  for _ in $(seq 300); do ! grep -q "interface has been removed" "$work/node.log" || break; sleep 0.1; done
  grep -q "$kind:sw1: the interface has been removed.*Restart the node" "$work/node.log" || fail "no warning"
  shows 'link_up 0'
  node_stop
  inside ip link del sw1
done

echo "af_xdp: four clients at once, until each buffer has been in use"
begin af_xdp:sw0
inside timeout 60 python3 "$root/tests/lab/network/bytes.py" 10.88.0.1 32 || fail "the node does not answer any more"
node_stop

for kind in af_packet af_xdp; do
  echo "$kind: a node that dies closes its connections"
  dies $kind:sw0
done

echo "af_packet: the address of a node that has died works for the kernel"
ip netns add "$netns-b"
namespaces+=("$netns-b")
inside ip link set client netns "$netns-b"
ip netns exec "$netns-b" ip link set client up
ip netns exec "$netns-b" ip addr add 10.88.0.254/24 dev client
far_cli() { ip netns exec "$netns-b" timeout 5 redis-cli -h 10.88.0.1 "$@"; }
begin af_packet:sw0
far_cli blpop queue 0 > "$work/waits" 2>&1 &
client=$!
for _ in $(seq 100); do [[ $(far_cli info clients) != *blocked_clients:1* ]] || break; sleep 0.1; done
guard="slotwire-guard of $node"
kill -KILL "$node"
node=''
wait "$client" || true
pgrep -f -x "$guard" > /dev/null || fail "the dead node has no guard"
inside ip addr add 10.88.0.1/24 dev sw0
ip netns exec "$netns" redis-server --bind 10.88.0.1 --protected-mode no --save "" --dir "$work" > "$work/redis.log" 2>&1 &
server=$!
for _ in $(seq 300); do
  answer=$(far_cli ping 2>&1) || true
  [ "$answer" != PONG ] || pgrep -f -x "$guard" > /dev/null || break
  sleep 0.1
done
kill "$server"
! pgrep -f -x "$guard" > /dev/null || fail "the dead node's guard goes on speaking"
[ "$answer" = PONG ] || fail "no answer from the next server: $answer"
