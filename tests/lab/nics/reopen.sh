#!/usr/bin/env bash
# Runs reopen.py in a lab of four nodes. Node 3 gets ports that its guard must reopen: under scripts/vm each PCI NIC
# and bond of SLOTWIRE_LINKS, otherwise a bond of two af_packet ports. The arguments are those of reopen.py.
set -euo pipefail
root=$(cd "$(dirname "$0")/../../.." && pwd)
timeout_ms=40000 # a slow machine must not fail over by timeout
[ "${1:-}" != --time ] || timeout_ms=15000
export SLOTWIRE_LAB=test-reopen-$$ SLOTWIRE_EXTRA="cluster-node-timeout $timeout_ms;hugepages no;packet-buffers 8192"
export LAB_DIR=/tmp/slotwire-$SLOTWIRE_LAB
peer=${SLOTWIRE_PEER_IF:-}
unset SLOTWIRE_NIC SLOTWIRE_PEER_IF SLOTWIRE_LAB_LCORES
lab() { "$root/scripts/lab" "$@"; }
finish() {
  local code=$?
  [ $code = 0 ] || tail -n 30 "$LAB_DIR"/node-3/*.log || true
  SLOTWIRE_PEER_IF=$peer lab down
  exit $code
}
trap finish EXIT
trap 'exit 130' INT TERM

lab up 4 cluster > /dev/null
ports=()
if [ -n "$peer" ]; then
  cables=$peer
  ip link set "$peer" netns "slotwire-$SLOTWIRE_LAB"
  for links in $SLOTWIRE_LINKS; do
    IFS=, read -r lcores first _ second _ <<< "$links"
    nic=pci:$first
    [ -z "$second" ] || nic=bond:pci:$first,pci:$second,mode=active-backup
    ports+=("nic $nic;lcores $lcores;hugepages yes")
  done
else
  cables="cable0 cable1"
  for i in 0 1; do
    lab exec ip link add cable$i gso_max_segs 1 type veth peer name member$i
    lab exec sysctl -qw net.ipv6.conf.member$i.disable_ipv6=1
    lab exec ip link set member$i arp off up
  done
  ports+=("nic bond:af_packet:member0,af_packet:member1,mode=active-backup")
fi
for cable in $cables; do lab exec ip link set "$cable" master br0 up; done
# shellcheck disable=SC2086  # several words
lab exec python3 "$root/tests/lab/nics/reopen.py" --cables $cables --ports "${ports[@]}" "$@"
