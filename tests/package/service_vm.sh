#!/usr/bin/env bash
# Tests the packaged service under systemd in the virtual machine of scripts/vm, on a TAP port and on a PCI device
# behind an IOMMU, each also after an upgrade from the previous release. packages.sh describes how to supply packages.
# shellcheck source=scripts/lib.sh disable=SC2154,SC2016
. "$(dirname "$0")/../../scripts/lib.sh"

if [ -z "${SLOTWIRE_IN_VM:-}" ]; then
  grep -qx VERSION_CODENAME=bookworm /etc/os-release || { say "skipped: the guest needs a package for Debian 12"; exit 77; }
  # shellcheck source=tests/package/packages.sh
  . "$root/tests/package/packages.sh"
  packages=$root/build-package/vm # the guest sees only the source directory
  rm -rf "$packages"
  mkdir -p "$packages"
  current_package "$packages/current.deb"
  previous_package "$packages/previous.deb"
  exec "$root/scripts/vm" systemd tests/package/service_vm.sh
fi

work=$(mktemp -d) tree='' slowdown=4
device=${SLOTWIRE_NIC#pci:}
# shellcheck source=tests/package/service.sh
. "$root/tests/package/service.sh"
on_system() { env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin DEBIAN_FRONTEND=noninteractive "$@"; }
fail() { echo "FAIL: $*"; exit 1; }
finish() {
  local code=$?
  [ $code = 0 ] || journalctl --no-pager -u 'slotwire*' > "$work/journal.log" || true
  [ $code = 0 ] || tail -n 30 "$work"/*.log /var/log/slotwire/*.log || true
  exit $code
}
trap finish EXIT

# Runs the commands of the manual's section "Give the service the NIC" for the guest's device.
grant_device() {
  sed -n '/^## .* Give the service the NIC/,/^## /p' "$root/docs/operations/deploying.md" |
    sed -n '/^```sh/,/^```$/{/^```/!p}' |
    sed "s/0000:3b:00.0/$device/" | on_system sh -e
}

revoke_device() {
  rm -rf /etc/systemd/system/slotwire.service.d
  chown root /dev/vfio/*
}

journal_has() { journalctl --unit slotwire | grep "$1"; }

check_pci_service() {
  local before
  check_sandbox
  grep -q ' /memfd:.*seg' "/proc/$(main_pid)/maps" || fail "the node does not use hugepages"
  [ "$(network_cli get written)" = before ] || fail "no reply through the PCI device"
  before=$(main_pid)
  kill -KILL "$before"
  eventually was_restarted "$before"
  [ "$(network_cli get written)" = before ] || fail "no reply after a crash"
}

test_pci_upgrade() {
  say "== an upgrade keeps a service on a PCI device running"
  install_anew /previous.deb
  sed -i "s/^nic .*/nic $SLOTWIRE_NIC/; s/^protected-mode .*/protected-mode no/" /etc/slotwire/slotwire.conf
  grant_device
  systemctl start slotwire || fail "the old service does not start"
  [ "$(network_cli set written before)" = OK ] || fail "the old service does not serve"
  install_over current || fail "the upgrade failed"
  check_runs current
  check_pci_service
  revoke_device
}

test_pci_installation() {
  say "== a new installation on a PCI device names the IOMMU group that it lacks, and works once it has it"
  install_anew /current.deb
  sed -i "s/^nic .*/nic $SLOTWIRE_NIC/; s/^protected-mode .*/protected-mode no/" /etc/slotwire/slotwire.conf
  ! systemctl start slotwire 2> /dev/null || fail "the service started without access to the device"
  systemctl stop slotwire
  eventually journal_has "chown $(id -u slotwire) /dev/vfio/[0-9]"
  systemctl reset-failed slotwire 2> /dev/null || true # the start limit may have been reached
  grant_device
  systemctl start slotwire || fail "the service does not start"
  [ "$(network_cli set written before)" = OK ] && [ "$(network_cli save)" = OK ] || fail "no reply through the PCI device"
  check_pci_service
  revoke_device
}

cp "$root"/build-package/vm/*.deb /
[ ! -e /previous.deb ] || test_upgrade
test_new_installation
test_watchdog

systemctl stop slotwire
ip addr add 10.79.0.254/24 dev "$SLOTWIRE_PEER_IF"
ip link set "$SLOTWIRE_PEER_IF" up
[ ! -e /previous.deb ] || test_pci_upgrade
test_pci_installation
