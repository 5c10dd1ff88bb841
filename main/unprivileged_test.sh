#!/usr/bin/env bash
# unprivileged_test.sh NODE: runs the node as an ordinary user on each port type that uses a kernel interface, and
# checks its capabilities and those of its guard. Needs root, to give it up.
set -euo pipefail
[ -n "${SLOTWIRE_OWN_NETWORK:-}" ] || SLOTWIRE_OWN_NETWORK=1 exec unshare --net --mount --propagation private "$0" "$@"
work=$(mktemp -d /tmp/slotwire-unprivileged.XXXXXX)
user=65534 node='' guard=''
trap 'kill -KILL $node $guard 2> /dev/null || true; umount "$work/slotwire" "$work/tun"; rm -rf "$work"' EXIT
fail() { echo "FAILED: $*"; tail -n 20 "$work/output"; exit 1; }
# The build directory may be closed to other users, and a container's /dev/net/tun too.
chown $user "$work"
chmod 755 "$work"
mkdir "$work/root"
touch "$work/slotwire"
mount --bind "$1" "$work/slotwire"
mkdir "$work/tun"
mount -t tmpfs none "$work/tun"
mknod -m 666 "$work/tun/tun" c 10 200
mount --bind "$work/tun/tun" /dev/net/tun
export ASAN_OPTIONS=${ASAN_OPTIONS:-}:detect_leaks=0 # the leak checker needs ptrace, which a user may be denied
# As after su, or if another user owns /tmp/dpdk, the user cannot create DPDK's runtime directory.
export XDG_RUNTIME_DIR=$work/root
net_admin=$((1 << 12)) net_raw=$((1 << 13))
# From DPDK 25.11, a TAP port always needs CAP_NET_ADMIN.
tap_needs=0
! pkg-config --atleast-version=25.11 libdpdk 2> /dev/null || tap_needs=$net_admin

# exec_node USER CAPABILITIES NIC [DIRECTIVE...]
exec_node() {
  exec setpriv --reuid "$1" --regid "$1" --clear-groups ${2:+--inh-caps "$2" --ambient-caps "$2"} "$work/slotwire" \
    --nic "$3" --ip 10.77.0.1/24 --dir "$work" --hugepages no --packet-buffers 8192 --save '' \
    --protected-mode no "${@:4}" &> "$work/output"
}
eventually() {
  local until=$((SECONDS + 60))
  until "$@"; do
    [ $SECONDS -lt $until ] || fail "timeout: $*"
    sleep 0.05
  done
}
is_ready() {
  kill -0 "$node" 2> /dev/null || fail "the node did not start"
  grep -q "Ready to accept" "$work/output"
}
start() {
  : > "$work/output"
  exec_node "$@" &
  node=$!
  eventually is_ready
  guard=$(pgrep -P $node)
}
stop() {
  kill "$node"
  wait "$node" || fail "the node did not exit cleanly"
  node='' guard=''
}
serves() { [ "$(timeout 30 redis-cli -h 10.77.0.1 ping)" = PONG ] || fail "the node does not reply"; }
permitted() { awk '$1 == "CapPrm:" {print $2}' "/proc/$1"/task/*/status | sort -u; }
guard_is_unprivileged() { [ $((16#$(permitted "$guard"))) = 0 ] && grep -q '^NoNewPrivs:.1' "/proc/$guard/status"; }
# holds MASK: every thread of the node has exactly these capabilities, and the guard has none.
holds() {
  [ "$(permitted "$node")" = "$(printf %016x "$1")" ] || fail "the node holds $(permitted "$node"), not $(printf %x "$1")"
  eventually guard_is_unprivileged
}
# refused TEXT CAPABILITIES NIC
refused() {
  ! (ulimit -l 64 && exec_node $user "${@:2}") || fail "the node started on $3"
  grep -qF -- "$1" "$work/output" || fail "expected: $1"
}
is_refused_by_guard() { [[ $(timeout 5 redis-cli -h 10.77.0.1 ping 2>&1) == *refused* ]]; }

ip link set lo up
ip link add v0 type veth peer name v1

echo "== one message names all missing capabilities"
refused "run as root or with CAP_NET_ADMIN" "" tap:sw0
setpriv --reuid $user --regid $user --clear-groups "$work/slotwire" doctor --nic tap:sw0 --ip 10.77.0.1/24 &> "$work/output" ||
  true # findings about this host
grep -q "cannot open this port: run as root or with CAP_NET_ADMIN" "$work/output" || fail "doctor names no capability"
refused "with CAP_NET_RAW, CAP_NET_ADMIN, CAP_IPC_LOCK" "" af_packet:v0
refused "with CAP_NET_RAW, CAP_SYS_ADMIN, CAP_IPC_LOCK" +net_admin af_xdp:v0

echo "== a new TAP needs CAP_NET_ADMIN, and other users cannot attach to it"
start $user +net_admin,+net_raw tap:sw0
ip addr add 10.77.0.254/24 dev sw0
serves
holds $net_admin
[[ $(ip -d link show sw0) == *" user "* ]] || fail "the TAP interface has no owner"
stop

echo "== a persistent TAP keeps its address, also after a crash"
start $user +net_admin,+net_raw tap:sw0,persist --mtu 9000 --lcores 2
ip addr add 10.77.0.254/24 dev sw0
serves
holds $tap_needs
stop
start $user +net_admin,+net_raw tap:sw0,persist
serves
kill -KILL "$node"
wait "$node" 2> /dev/null || true
eventually is_refused_by_guard
start $user +net_admin,+net_raw tap:sw0,persist
serves
holds $tap_needs
stop

echo "== root keeps its capabilities, but its guard does not"
start 0 "" tap:sw0,persist --dir "$work/root"
serves
holds $((16#$(permitted $$)))
stop
ip link del sw0

if [ $tap_needs = 0 ]; then
  echo "== a TAP that was prepared for the user needs none"
  ip tuntap add sw1 mode tap multi_queue user $user
  ip addr add 10.77.0.254/24 dev sw1
  refused "another MTU, run as root: ip link set sw1 mtu 1500 up" "" tap:sw1
  ip link set sw1 up
  start $user "" tap:sw1 --maxmemory 1000000gb
  serves
  holds 0
  grep -q "WARNING: maxmemory (1024000000 MB) does not fit" "$work/output" || fail "no warning about maxmemory"
  stop
  ip link del sw1
  ip tuntap add sw2 mode tap multi_queue user 1
  ip link set sw2 up
  refused "belongs to another user" "" tap:sw2
fi

echo "== af_packet needs only CAP_NET_RAW on an interface that is up"
ip addr add 10.77.0.254/24 dev v1
ip link set v0 up
ip link set v1 up
start $user +net_admin,+net_raw,+ipc_lock af_packet:v0
serves
holds $((net_raw | 1 << 14))
stop
