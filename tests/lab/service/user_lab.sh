#!/usr/bin/env bash
# An ordinary user runs a lab through a user namespace, without sudo, and leaves nothing behind.
set -euo pipefail
root=$(cd "$(dirname "$0")/../../.." && pwd)
work=$(mktemp -d /tmp/slotwire-user-lab.XXXXXX)
user=65534 name=user-$$
# The source tree may be closed to other users.
chmod 755 "$work"
mkdir "$work/bin"
cp -r "$root/scripts" "$root/configs" "$work"
cp "${SLOTWIRE_BUILD:-$root/build}/main/slotwire" "$work/bin"
printf '#!/bin/sh\necho "sudo was called"\nexit 1\n' > "$work/bin/sudo"
chmod -R a+rX "$work"
chmod 755 "$work/bin/sudo"
cd "$work"
as_user() {
  setpriv --reuid=$user --regid=$user --clear-groups env -i "PATH=$work/bin:/usr/bin:/bin" "SLOTWIRE_LAB=$name" \
    "SLOTWIRE_BINARY=$work/bin/slotwire" ASAN_OPTIONS=detect_leaks=0 "$@"
}
lab() { as_user scripts/lab "$@"; }
trap 'lab down > /dev/null || true; rm -rf "$work"' EXIT
fail() { echo "FAILED: $*"; exit 1; }

if ! as_user unshare --map-root-user --net --mount sh -c 'mount -t sysfs none /sys && test -w /dev/net/tun'; then
  echo "skipped: an ordinary user cannot create TAP interfaces in a user namespace here"
  exit 77
fi

[ "$(lab status)" = "lab '$name' is down" ] || fail "status before the start"
! lab up 1 no-such-configuration 2> /dev/null || fail "a lab started without its configuration"
[ ! -e "/tmp/slotwire-lab.$user.$name.pid" ] || fail "a failed start left its holder process"
as_user SLOTWIRE_LAB_KERNEL=3 'SLOTWIRE_EXTRA_3=maxmemory 3mb' scripts/lab up 3
holder=$(cat "/tmp/slotwire-lab.$user.$name.pid")
[ ! -e "/run/netns/slotwire-$name" ] || fail "the lab is in the host's /run"
[ "$(stat -c %u "/proc/$(lab node 1 pid)")" = $user ] || fail "the node does not run as the user"
[ "$(lab exec redis-cli -h 10.77.0.2 echo 'a  b')" = 'a  b' ] || fail "node 2 does not reply"
[ "$(lab exec pwd)" = "$work" ] || fail "exec changed the working directory"
! lab exec false || fail "exec lost the exit status"
[ "$(env SUDO_UID=$user SUDO_GID=$user "SLOTWIRE_LAB=$name" scripts/lab exec redis-cli -h 10.77.0.2 ping)" = PONG ] ||
  fail "the lab cannot be used through sudo"
lab node 1 kill
lab node 1 start
lab wait PONG redis-cli -h 10.77.0.1 ping
lab node 3 kill
lab node 3 start
[ "$(lab exec redis-cli -h fd77::3 config get nic | tail -n 1)" = kernel ] || fail "node 3 does not use kernel sockets"
[ "$(lab exec redis-cli -h 10.77.0.3 config get maxmemory | tail -n 1)" = 3145728 ] || fail "node 3 lacks its directive"
node=$(lab node 1 pid) kernel_node=$(lab node 3 pid)
as_user scripts/quickstart --stop | grep "Stopped lab '$name'" || fail "quickstart --stop"
for pid in "$holder" "$node" "$kernel_node"; do
  for _ in $(seq 200); do grep -qsa . "/proc/$pid/cmdline" || continue 2; sleep 0.05; done
  fail "process $pid is still running"
done
[ ! -e "/tmp/slotwire-$name" ] || fail "the lab's files remain"
