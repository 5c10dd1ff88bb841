#!/usr/bin/env bash
# Behind a line with a queue, clients of the kernel: what the queue marks instead of dropping it slows down whoever sends,
# the node as well as the kernel (RFC 3168).
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs an AF_PACKET port behind a relay"; exit 77; }
. "$(dirname "$0")/../lib/lone_node.sh"
relay_binary=$1
. "$(dirname "$0")/../lib/bad_link.sh"
cli() { ip netns exec "$far" timeout 60 redis-cli -h 10.88.0.1 "$@"; }
counter() { cli info slotwire | tr -d '\r' | sed -n "s/^$1://p"; }
head -c 4000000 /dev/urandom > "$work/big"

# Marked packets that have come to a namespace, by its kernel; those for the node pass it, too.
marked_in() { ip netns exec "$1" nstat -asz IpExtInCEPkts | sed -n 's/^IpExtInCEPkts *\([0-9]*\) .*/\1/p'; }

# marks MODE HOW: clients that ask as net.ipv4.tcp_ecn=MODE has them.
marks() {
  ip netns exec "$far" sysctl -qw net.ipv4.tcp_ecn="$1" 2> "$work/mode" ||
    { echo "skip $2: this kernel cannot ask for it (net.ipv4.tcp_ecn=$1)"; return; }
  local came told slower
  came=$(marked_in "$near") told=$(counter tcp_ecn_marks_in) slower=$(counter tcp_ecn_reductions)
  [ "$(cli -x set big < "$work/big")" = OK ] || fail "$2: a large value did not arrive"
  cli --raw get big | head -c 4000000 | cmp - "$work/big" || fail "$2: other bytes came back"
  came=$(($(marked_in "$near") - came)) told=$(($(counter tcp_ecn_marks_in) - told))
  slower=$(($(counter tcp_ecn_reductions) - slower))
  [ "$came" -gt 0 ] || fail "$2: the kernel's data was never marked"
  [ "$told" = "$came" ] || fail "$2: $came packets were marked, the node counts $told"
  [ "$slower" -gt 0 ] || fail "$2: the kernel told of marks, and the node did not slow down"
  echo "ok   $2: $told packets of the kernel were marked; the node slowed down $slower times"
}
line_start queue-marks
marks 1 "classic ECN"
marks 3 "AccECN, which becomes classic"
line_end
