#!/usr/bin/env bash
# Runs the acceptance test against a node on the PCI device in SLOTWIRE_NIC, from the interface in SLOTWIRE_PEER_IF.
# It binds no driver, and refuses a device or an interface that the host uses.
set -euo pipefail
PATH=$PATH:/usr/sbin:/sbin
refuse() { echo "FAIL: $*. See \"On another port\" in docs/internals/testing.md."; exit 1; }

peer=${SLOTWIRE_PEER_IF:-}
[[ ${SLOTWIRE_NIC:-} =~ ^pci:([0-9a-f]{4,}:[0-9a-f]{2}:[0-9a-f]{2}\.[0-7])(,|$) && -n $peer ]] ||
  refuse "set SLOTWIRE_NIC to a spare device, in the form pci:0000:00:04.0, and SLOTWIRE_PEER_IF to a spare interface on the same link"
address=${BASH_REMATCH[1]}
[ "$(id -u)" = 0 ] || refuse "this test requires root"
for program in ip sysctl redis-cli; do
  command -v $program > /dev/null || refuse "$program is missing; install iproute2, procps and redis-tools"
done

# An interface loses its configuration when the lab moves it to another namespace.
link=$(ip -o link show dev "$peer" 2> /dev/null) || refuse "the interface $peer does not exist"
[ -z "$(ip -o -4 addr show dev "$peer"; ip -o -6 addr show dev "$peer" scope global
  ip -4 route show table all dev "$peer"; ip -6 route show table all dev "$peer" | grep -w via)" ] ||
  refuse "$peer has an address or a route, so the host may be using it"
[[ $link != *" master "* && $(ip -o link show) != *"@$peer: "* ]] ||
  refuse "another interface, such as a bridge, a bond or a VLAN, uses $peer"

device=/sys/bus/pci/devices/$address
[ -e "$device" ] || refuse "the PCI device $address does not exist"
[[ $(< "$device/class") == 0x02* ]] || refuse "the PCI device $address is not a NIC"
[[ $(readlink "$device/driver") == */@(vfio-pci|uio_pci_generic|igb_uio) ]] ||
  refuse "$address is not bound to a driver for DPDK; if the host does not use it, run 'driverctl --nosave set-override $address vfio-pci'"

unset SLOTWIRE_LAB_LCORES SLOTWIRE_NODESIM # they would replace the device
exec "$(dirname "$0")/accept.sh" port
