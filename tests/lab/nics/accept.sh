#!/usr/bin/env bash
# accept.sh PART: sets up the nodes for a part of accept.py, the tests of slotwire-accept.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
with_lab=$here/../../lib/with_lab
run=(python3 "$here/accept.py" "$1")

case $1 in
  port)
    [ -n "${SLOTWIRE_NIC:-}" ] || export SLOTWIRE_EXTRA="lcores 4"
    exec "$with_lab" 1 standalone "${run[@]}" ;;
  vhost)
    # shellcheck source=tests/lib/lone_node.sh
    . "$here/../../lib/lone_node.sh"
    netns=test-accept-$$
    namespaces=("$netns")
    ip netns add "$netns"
    ip netns exec "$netns" sysctl -qw net.ipv6.conf.default.disable_ipv6=0
    ip -n "$netns" tuntap add client mode tap multi_queue
    ip -n "$netns" addr add 10.77.0.254/24 dev client
    ip -n "$netns" addr add fd77::254/64 dev client nodad
    ip -n "$netns" link set client up
    node_start "$netns" --nic "vhost:$work/vhost.sock" --ip 10.77.0.1/24 --ip6 fd77::1/64 --lcores 2 --hugepages no
    # EAL keeps much of its memory until the process ends.
    LSAN_OPTIONS=detect_leaks=0 ip netns exec "$netns" "${SLOTWIRE_BUILD:-$root/build}/tests/vhost_bridge" \
      "virtio-user:$work/vhost.sock" tap:client 2 "${run[@]}"
    node_stop ;;
  access)
    certificates=$(mktemp -d /tmp/slotwire-accept.XXXXXX)
    trap 'rm -rf "$certificates"' EXIT
    "$here/../../lib/certificates" "$certificates"
    SLOTWIRE_EXTRA="tls-port 7000;tls-cert-file $certificates/node.crt;tls-key-file $certificates/node.key;\
tls-ca-cert-file $certificates/ca.crt" WITH_REDIS=7400 "$with_lab" 1 lcores "${run[@]}" "$certificates" ;;
  roles)
    SLOTWIRE_EXTRA="cluster-require-full-coverage no" exec "$with_lab" 2 cluster "${run[@]}" ;;
  faults)
    export LAB_UNCHECKED=1 # connections through a broken path may remain open
    SLOTWIRE_EXTRA="nic-fault loss=3%,corrupt=1%,seed=1" "$with_lab" 1 standalone python3 "$here/accept.py" lossy
    exec "$with_lab" 1 standalone "${run[@]}" ;;
  mock)
    export LAB_UNCHECKED=1 SLOTWIRE_MOCK=ixgbe
    SLOTWIRE_EXTRA="mtu 9000" "$with_lab" 1 standalone python3 "$here/accept.py" mtu
    exec "$with_lab" 1 lcores "${run[@]}" ;;
  *) echo "FAIL: no case is named $1"; exit 2 ;;
esac
