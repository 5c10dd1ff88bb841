#!/usr/bin/env bash
# unprivileged_vm_test.sh NODE: an ordinary user without capabilities runs the node on a VFIO device, given access to
# its IOMMU group and a memlock limit. Without them, the node names what it lacks. Runs only under scripts/vm.
set -euo pipefail
[ -n "${SLOTWIRE_IN_VM:-}" ] || { echo "changes the owner of a device, so it runs only under scripts/vm"; exit 77; }
root=$(cd "$(dirname "$0")/.." && pwd)
user=65534
group=/dev/vfio/$(basename "$(readlink "/sys/bus/pci/devices/${SLOTWIRE_NIC#pci:}/iommu_group")")
work=$(mktemp -d)
trap 'chown 0 "$group"; rm -rf "$work"' EXIT
chmod 755 "$work"
cp "$1" "$work/slotwire"
chmod 666 /dev/vfio/vfio # as udev does
install -d -o $user "$work/data"

# refused HUGEPAGES PATTERN: the node does not start with a memlock limit of 8 MB, and its error matches the pattern.
refused() {
  local output
  output=$(ulimit -l 8192 && timeout 60 setpriv --reuid $user --regid $user --clear-groups "$work/slotwire" \
    --nic "$SLOTWIRE_NIC" --ip 10.77.0.1/24 --dir "$work/data" --hugepages "$1" 2>&1) && { echo "FAILED: the node ran"; exit 1; }
  grep -E "$2" <<< "$output" || { echo "FAILED: expected $2 in: $output"; exit 1; }
}
refused yes "needs access to the IOMMU group \(as root: chown $user $group\) and [0-9]+ MB of locked memory"
chown $user "$group"
refused yes "needs [0-9]+ MB of locked memory"
refused no "needs [0-9]+ MB of locked memory"

cat > "$work/as_user" <<T
#!/usr/bin/env bash
ulimit -l unlimited
chown -R $user "\$(dirname "\$1")"
exec setpriv --reuid $user --regid $user --clear-groups "$work/slotwire" "\$@"
T
chmod 755 "$work/as_user"
# shellcheck disable=SC2016
SLOTWIRE_BINARY=$work/as_user "$root/tests/lib/with_lab" 1 standalone bash -euc '
  [ "$(redis-cli -h 10.77.0.1 set key value)" = OK ]
  grep "^CapPrm:.0*$" "/proc/$(cat "$LAB_DIR/node-1/slotwire.pid")/status"'
