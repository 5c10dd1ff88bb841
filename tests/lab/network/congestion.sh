#!/usr/bin/env bash
# ECN (RFC 3168) with kernel clients over a link whose queue marks packets: the node must count the marks that it
# receives, and reduce its congestion window when the kernel echoes marks.
set -euo pipefail
. "$(dirname "$0")/../../lib/lone_node.sh"
relay_binary=$1
. "$(dirname "$0")/../../lib/bad_link.sh"
cli() { ip netns exec "$far" timeout 60 redis-cli -h 10.88.0.1 "$@"; }
counter() { cli info slotwire | tr -d '\r' | sed -n "s/^$1://p"; }
head -c 4000000 /dev/urandom > "$work/big"

# Prints the CE-marked packets that a namespace's kernel has received, including those addressed to the node.
marked_in() { ip netns exec "$1" nstat -asz IpExtInCEPkts | sed -n 's/^IpExtInCEPkts *\([0-9]*\) .*/\1/p'; }

# marks MODE NAME: runs the transfers with net.ipv4.tcp_ecn=MODE on the client.
marks() {
  ip netns exec "$far" sysctl -qw net.ipv4.tcp_ecn="$1" 2> "$work/mode" ||
    { echo "skip $2: this kernel cannot ask for it (net.ipv4.tcp_ecn=$1)"; return; }
  local marked counted slower
  marked=$(marked_in "$near") counted=$(counter tcp_ecn_marks_in) slower=$(counter tcp_ecn_reductions)
  [ "$(cli -x set big < "$work/big")" = OK ] || fail "$2: a large value did not arrive"
  cli --raw get big | head -c 4000000 | cmp - "$work/big" || fail "$2: other bytes marked back"
  marked=$(($(marked_in "$near") - marked)) counted=$(($(counter tcp_ecn_marks_in) - counted))
  slower=$(($(counter tcp_ecn_reductions) - slower))
  [ "$marked" -gt 0 ] || fail "$2: the kernel's data was never marked"
  [ "$counted" = "$marked" ] || fail "$2: $marked packets were marked, the node counts $counted"
  [ "$slower" -gt 0 ] || fail "$2: the kernel echoed marks, but the node did not slow down"
  echo "ok   $2: $counted packets of the kernel were marked; the node slowed down $slower times"
}
link_start queue-marks
marks 1 "classic ECN"
marks 3 "AccECN, which becomes classic"
link_end
