#!/usr/bin/env bash
# slotwire doctor on a machine that has a device for the node: what it finds lacking, the commands that it names mend. As
# root, in a machine that may be changed (scripts/vm). Argument: the node.
set -u
slotwire=$(realpath "$1")
[ -n "${SLOTWIRE_IN_VM:-}" ] || { echo "changes drivers and hugepages, so it runs only under scripts/vm"; exit 77; }
device=${SLOTWIRE_NIC:-}
device=${device#pci:}
[ -e "/sys/bus/pci/devices/$device/driver" ] && [ -n "$device" ] || { echo "needs a PCI device of the node's"; exit 77; }
command -v driverctl > /dev/null || { echo "FAILED: there is no driverctl"; exit 1; }

dir=$(mktemp -d)
pages=/sys/kernel/mm/hugepages/hugepages-2048kB/nr_hugepages
had=$(cat "$pages")
finish() {
  driverctl --nosave set-override "$device" vfio-pci
  echo "$had" > "$pages"
  rm -rf "$dir"
}
trap finish EXIT
printf 'nic pci:%s\nip 10.77.0.1/24\nlcores 1-1\n' "$device" > "$dir/conf"

failed=0
fail() { echo "FAILED: $*"; failed=1; }
# remedy FINDING: the command below the line that begins so.
remedy() { "$slotwire" doctor "$dir/conf" | grep -A 1 "^$1: " | sed -n 's/^      //p'; }
# mends FINDING: its own command does.
mends() {
  local command
  command=$(remedy "$1")
  echo "$1: $command"
  [ -n "$command" ] || { fail "no $1"; return; }
  bash -c "$command" || fail "the command for $1"
  [ -z "$(remedy "$1")" ] || fail "$1 is still lacking"
}

[ -z "$(remedy STOP.*)" ] || fail "something stops a node that starts: $(remedy STOP.*)"
echo 0 > "$pages"
mends "slow hugepages"

driverctl --nosave unset-override "$device"
command=$(remedy "STOP driver binding")
said=$(timeout 60 "$slotwire" "$dir/conf" --dir "$dir" 2>&1) && fail "the node starts on the kernel's device"
[[ -n $command && $said == *"$command"* ]] || fail "the node names other commands than doctor: $said"
mends "STOP driver binding"
[ $failed = 0 ]
