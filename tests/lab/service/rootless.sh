#!/usr/bin/env bash
# An ordinary user runs the quick tier without sudo, and sees what was skipped and why. The scripts are the real ones;
# the project and its tests are stubs.
set -euo pipefail
root=$(cd "$(dirname "$0")/../../.." && pwd)
work=$(mktemp -d /tmp/slotwire-rootless.XXXXXX)
trap 'rm -rf "$work"' EXIT
user=65534
fail() { echo "$output"; echo "FAILED: $*"; exit 1; }

cd "$work"
mkdir -p bin tests/table
cp -r "$root/scripts" .
cp "$root/tests/table/rows.py" tests/table
echo "option('march', type: 'string')" > meson_options.txt
cat > meson.build <<'T'
project('slotwire')
sh = find_program('sh')
test('unit/user', sh, args: ['-c', 'echo "user $(id -u)"'], suite: 'unit')
test('lab/tap', sh, args: ['-c', 'ip netns add rootless-$$ && ip -n rootless-$$ tuntap add t mode tap; s=$?; ip netns del rootless-$$; exit $s'],
  suite: 'lab')
test('lab/step', sh, args: ['-c', '[ -z "$SLOTWIRE_ROOTLESS" ] || echo "skipped: a step, which needs BPF"'], suite: 'lab')
test('lab/tool', sh, args: ['-c', 'echo "needs a tool"; exit 77'], suite: 'lab')
test('lab/accounts', sh, args: ['-c', 'true'], suite: 'lab')
test('interop/clients', sh, args: ['-c', 'true'], suite: 'lab')
test('sim/same', sh, args: ['-c', 'true'], suite: 'sim')
T
echo 'unit/user lab/tap lab/step lab/tool lab/accounts' > tests/quick.txt
echo 'lab/accounts  needs other users' > tests/needs_root.txt

# stub NAME SCRIPT
stub() { printf '#!/bin/sh\n%s\n' "$2" > "bin/$1"; chmod 755 "bin/$1"; }
stub sudo 'echo "sudo $*"; exit 1'
stub dpkg-query 'echo ii'
stub node 'echo v26.0.0'
stub npm true
# The scripts then use dpkg-query on any distribution.
echo 'uses_apt() { true; }' >> scripts/packages.sh
chown -R $user:$user .

run() { output=$("$@" 2>&1 < /dev/null) || true; }
as_root() { env -i "PATH=$work/bin:/usr/bin:/bin" "$@"; }
as_user() { as_root setpriv --reuid=$user --regid=$user --clear-groups "$@"; }
shows() { for text in "$@"; do [[ $output == *"$text"* ]] || fail "the output lacks '$text'"; done; }
ends_with() { [ "${output##*$'\n'}" = "$1" ] || fail "the last line is not '$1'"; }

if ! as_user bash -c '. scripts/lib.sh; user_namespaces_work'; then
  echo "an ordinary user cannot create TAP interfaces in a user namespace here"
  exit 77
fi

echo "the quick tier as an ordinary user"
run as_user scripts/test
ends_with "3 passed, 0 failed"
shows "plain:lab/accounts: needs other users" "plain:lab/tool: needs a tool" "plain:lab/step, in part: a step, which needs BPF" \
  "with 2 tests skipped" "scripts/test --root"
grep -qx "user $user" build-logs/quick/plain/unit_user.log || fail "the unit test did not run as the user"

echo "everything else still asks for root"
for arguments in --root --full lab lab/accounts lab/other asan:lab/tap "lab/tap lab/other"; do
  # shellcheck disable=SC2086
  run as_user scripts/test $arguments
  shows "sudo env" "scripts/test $arguments"
done
run as_user env SLOTWIRE_NIC=af_packet:absent scripts/test
shows "sudo env"

echo "root omits nothing"
run as_root SLOTWIRE_ROOTLESS=1 scripts/test --root
ends_with "4 passed, 0 failed"
[[ $output != *--root* ]] || fail "root is advised to use --root"
[ ! -s build-logs/quick/plain/lab_step.log ] || fail "root skipped a step"

echo "the command that repeats a failed test, after root has left files"
touch build/of-root
run as_user scripts/test plain:lab/tap
ends_with "1 passed, 0 failed"
[ -f "build-$user/build.ninja" ] && [ -d "build-logs-$user/named" ] || fail "the user has no directories of its own"

echo "that command needs no package that the quick tier does not need"
stub dpkg-query 'case "$*" in *chromium | *kamailio | *spin | *valgrind) exit 1 ;; esac; echo ii'
cp tests/quick.txt quick.txt
echo 'interop/clients sim/same' >> tests/quick.txt
run as_user scripts/test plain:interop/clients plain:sim/same
ends_with "2 passed, 0 failed"
cp quick.txt tests/quick.txt

echo "without user namespaces"
stub unshare false
run as_user scripts/test
ends_with "1 passed, 0 failed"
shows "plain:lab/tap: needs a user namespace" "with 4 tests skipped"
run as_user scripts/test plain:unit/user
ends_with "1 passed, 0 failed"
run as_user scripts/test plain:lab/tap
shows "needs a user namespace" "add --root"
ends_with "0 passed, 1 failed"

echo "with a missing package"
stub dpkg-query 'case "$*" in *nftables) exit 1 ;; esac; echo ii'
run as_user scripts/test
shows "apt-get install --no-install-recommends nftables"
ends_with "0 passed, 1 failed"
