#!/usr/bin/env bash
# VLANs on several port types: a replica reaches its primary in VLAN 100 over IPv4 and IPv6, but not from another VLAN
# or untagged. A capture shows the tag in both directions, and a dead node's connections are reset in the VLAN too.
set -euo pipefail
root=$(cd "$(dirname "$0")/../../.." && pwd)
binary=${SLOTWIRE_BINARY:-${SLOTWIRE_BUILD:-$root/build}/main/slotwire}
work=$(mktemp -d /tmp/slotwire-vlan.XXXXXX)
netns=test-vlan-$$
declare -A pids
finish() {
  local code=$?
  [ $code = 0 ] || tail -n 20 "$work"/*/*.log || true
  for pid in "${pids[@]}"; do kill -KILL "$pid" 2> /dev/null || true; done
  # This includes the guard processes of killed nodes, which would run for minutes.
  ip netns pids "$netns" 2> /dev/null | xargs -r kill -KILL 2> /dev/null || true
  ip netns del "$netns" 2> /dev/null || true
  rm -rf "$work"
  exit $code
}
trap finish EXIT
trap 'exit 130' INT TERM
fail() { echo "FAIL: $*"; exit 1; }
inside() { ip netns exec "$netns" "$@"; }
cli() { timeout 20 redis-cli -s "$work/$1/socket" "${@:2}"; }
info() { cli "$1" info "$2" | tr -d '\r' | sed -n "s/^$3://p"; }
within() { # SECONDS WHAT COMMAND...: until it succeeds.
  local end=$((SECONDS + $1)) what=$2
  shift 2
  until "$@"; do
    [ $SECONDS -lt $end ] || fail "$what"
    sleep 0.1
  done
  echo "ok   $what"
}
answers() { [ "$(cli "$1" ping 2> /dev/null)" = PONG ]; }
link_is() { [ "$(info "$1" replication master_link_status)" = "$2" ]; }
has_big() { [ "$(cli "$1" strlen big)" = 3000000 ]; }
start() { # NAME NUMBER NIC VLAN OPTION...
  mkdir -p "$work/$1"
  ip netns exec "$netns" "$binary" --nic "$3" --vlan "$4" --ip "10.88.0.$2/24" --ip6 "fd88::$2/64" --dir "$work/$1" \
    --unixsocket "$work/$1/socket" --logfile "$work/$1/node.log" --save "" --packet-buffers 8192 \
    --protected-mode no --enable-protected-configs yes "${@:5}" > "$work/$1/start.log" 2>&1 &
  pids[$1]=$!
  within 60 "$1 runs" answers "$1"
}
stop() {
  kill -KILL "${pids[$1]}"
  wait "${pids[$1]}" || true
  unset "pids[$1]"
  rm -r "${work:?}/$1"
}

head -c 3000000 /dev/urandom > "$work/big"
ip netns add "$netns"
inside ip link add br0 type bridge forward_delay 0
inside ip link set br0 up
inside ip link add left type veth peer name right
inside ip link set left up
inside ip link set right up

pair() { # NIC NIC
  echo "$1 and $2"
  start primary 1 "$1" 100
  start replica 2 "$2" 100
  if [[ $1 == tap:* ]]; then
    inside ip link set sw1 up master br0
    inside ip link set sw2 up master br0
  fi
  cli primary capture start file vlan.pcapng > /dev/null
  cli replica replicaof 10.88.0.1 6379 > /dev/null
  within 30 "a replica over IPv4" link_is replica up
  [ "$(cli primary -x set big < "$work/big")" = OK ]
  within 30 "3 MB arrive" has_big replica
  cli replica --raw get big | head -c 3000000 | cmp - "$work/big" || fail "other bytes have arrived"
  cli primary capture stop > /dev/null
  /usr/bin/python3 "$root/tests/lab/network/vlan.py" "$work/primary/vlan.pcapng" 100
  cli replica replicaof fd88::1 6379 > /dev/null
  within 30 "a replica over IPv6" link_is replica up
}

pair tap:sw1 tap:sw2
start other 3 tap:sw3 101 --replicaof 10.88.0.1 6379
start bare 4 tap:sw4 0 --replicaof 10.88.0.1 6379
inside ip link set sw3 up master br0
inside ip link set sw4 up master br0
sleep 3
link_is other down || fail "the primary is reached from another VLAN"
link_is bare down || fail "the primary is reached without a tag"
stop other
stop bare
stop primary
within 20 "the replica detects its primary's death" link_is replica down
stop replica

pair af_packet:left af_packet:right
stop primary
within 20 "the replica detects its primary's death" link_is replica down
stop replica
if [ -n "${SLOTWIRE_ROOTLESS:-}" ]; then
  echo "skipped: the af_xdp ports, which need root to load a BPF program"
else
  pair af_xdp:left af_xdp:right
fi
