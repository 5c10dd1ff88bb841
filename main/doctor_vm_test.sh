#!/usr/bin/env bash
# Checks that the commands suggested by slotwire doctor fix its findings. Needs root and a disposable virtual machine
# with a spare PCI NIC (scripts/vm). Argument: the slotwire binary.
set -u
slotwire=$(realpath "$1")
[ -n "${SLOTWIRE_IN_VM:-}" ] || { echo "changes drivers and hugepages, so it runs only under scripts/vm"; exit 77; }
device=${SLOTWIRE_NIC:-}
device=${device#pci:}
[ -e "/sys/bus/pci/devices/$device/driver" ] && [ -n "$device" ] || { echo "needs a PCI device for the node"; exit 77; }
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
# remedy FINDING: prints the command that doctor suggests for FINDING.
remedy() { "$slotwire" doctor "$dir/conf" | grep -A 1 "^$1: " | sed -n 's/^     Fix: //p'; }
# fixes FINDING: runs the suggested command and checks that the finding disappears.
fixes() {
  local command
  command=$(remedy "$1")
  echo "$1: $command"
  [ -n "$command" ] || { fail "no $1"; return; }
  bash -c "$command" || fail "the command for $1"
  [ -z "$(remedy "$1")" ] || fail "$1 is still reported"
}

[ -z "$(remedy STOP.*)" ] || fail "STOP finding on a working host: $(remedy STOP.*)"
echo 0 > "$pages"
fixes "slow hugepages"

driverctl --nosave unset-override "$device"
command=$(remedy "STOP driver binding")
output=$(timeout 60 "$slotwire" "$dir/conf" --dir "$dir" 2>&1) && fail "the node started on a device that is bound to its kernel driver"
[[ -n $command && $output == *"$command"* ]] || fail "the node suggests a different command than doctor: $output"
fixes "STOP driver binding"
[ $failed = 0 ]
