#!/usr/bin/env bash
# unprivileged_vm_test.sh NODE: an ordinary user without capabilities runs the node on a VFIO device, given access to
# its IOMMU group and a memlock limit. Runs only under scripts/vm.
set -euo pipefail
[ -n "${SLOTWIRE_IN_VM:-}" ] || { echo "changes the owner of a device, so it runs only under scripts/vm"; exit 77; }
root=$(cd "$(dirname "$0")/.." && pwd)
user=65534
group=/dev/vfio/$(basename "$(readlink "/sys/bus/pci/devices/${SLOTWIRE_NIC#pci:}/iommu_group")")
work=$(mktemp -d)
trap 'chown 0 "$group"; rm -rf "$work"' EXIT
chmod 755 "$work"
cp "$1" "$work/slotwire"
chown $user "$group"
chmod 666 /dev/vfio/vfio # as udev does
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
