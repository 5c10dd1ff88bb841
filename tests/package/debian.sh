#!/usr/bin/env bash
# Installs the Debian package and its dependencies on a minimal root file system, runs a node with the packaged
# configuration, a cluster as an ordinary user, and the service under systemd in a container. The root file system has
# the host's Debian release. packages.sh describes how to supply packages instead of building them.
# shellcheck source=scripts/lib.sh disable=SC2154
. "$(dirname "$0")/../../scripts/lib.sh"

# A private mount namespace, so that the mounts disappear with this process.
[ "${SLOTWIRE_OWN_MOUNTS:-}" = 1 ] || SLOTWIRE_OWN_MOUNTS=1 exec unshare --mount --propagation private "$0" "$@"
work=$(mktemp -d /tmp/slotwire-debian.XXXXXX)
tree=$work/tree netns=slotwire-package-$$ node='' container='' slowdown=1 deb=current.deb
# shellcheck source=tests/package/packages.sh
. "$root/tests/package/packages.sh"
# shellcheck source=tests/package/service.sh
. "$root/tests/package/service.sh"
finish() {
  local code=$?
  [ $code = 0 ] || [ -z "$container" ] || on_system journalctl --no-pager -u 'slotwire*' > "$work/journal.log" || true
  [ $code = 0 ] || tail -n 20 "$work"/*.log "$tree"/var/log/slotwire/*.log 2> /dev/null || true
  [ -z "$node" ] || kill -KILL "$node" 2> /dev/null || true
  container_stop
  ip netns del "$netns" 2> /dev/null || true
  umount -l "$tree/proc" "$tree/sys" 2> /dev/null || true
  rm -rf --one-file-system "$work"
  exit $code
}
trap finish EXIT
trap 'exit 130' INT TERM
fail() { echo "FAIL: $*"; exit 1; }
inside() { chroot "$tree" env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin DEBIAN_FRONTEND=noninteractive LC_ALL=C "$@"; }
on_system() { nsenter --target "$init" --all env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin DEBIAN_FRONTEND=noninteractive "$@"; }
find_init() { init=$(pgrep -P "$container" -x systemd); }

container_start() {
  # With --private-network, the container would lack /sys/module, without which EAL does not start.
  unshare --net systemd-nspawn --quiet --directory "$tree" --machine "slotwire-$$" --boot --register=no --keep-unit \
    --capability=CAP_NET_ADMIN --bind /dev/net/tun --link-journal=no --resolv-conf=off --timezone=off --console=passive \
    &> "$work/container.log" &
  container=$!
  eventually find_init
  eventually on_system systemctl is-active multi-user.target
}

container_stop() {
  [ -n "$container" ] || return 0
  kill "$container"
  wait "$container" || true
  container=''
}

current_package "$work/$deb"
lintian --fail-on error "$work/$deb" || fail "lintian reports errors"
debootstrap --variant=minbase "$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)" "$tree" "$(mirror)" \
  > "$work/debootstrap.log" 2>&1 || fail "debootstrap"
mount -t proc proc "$tree/proc"
mount --rbind /sys "$tree/sys"
mkdir -p "$tree/dev/net"
mknod -m 666 "$tree/dev/net/tun" c 10 200
files() { (cd "$tree" && find etc usr/bin usr/lib usr/share var/lib var/log -path var/lib/dpkg -prune -o -name '*slotwire*' -print); }

cp "$work/$deb" "$tree/"
inside apt-get update > "$work/apt.log" 2>&1 || fail "apt-get update"
inside apt-get install -y --no-install-recommends "/$deb" >> "$work/apt.log" 2>&1 || fail "the package cannot be installed"

say "== upgrade from an earlier build of the same version"
version=$(dpkg-deb -f "$work/$deb" Version)
dpkg-deb -R "$work/$deb" "$work/earlier"
sed -i "s/^Version: .*/Version: ${version%-*}/" "$work/earlier/DEBIAN/control"
dpkg-deb --root-owner-group -Znone --build "$work/earlier" "$tree/earlier.deb" > /dev/null
inside dpkg --install /earlier.deb >> "$work/apt.log" 2>&1 || fail "an earlier build cannot be installed"
inside apt-get install -y --no-install-recommends "/$deb" >> "$work/apt.log" 2>&1 || fail "the upgrade failed"
inside dpkg --status slotwire | grep -qxF "Version: $version" || fail "apt keeps the earlier build"
inside slotwire --version
inside slotwire --test-config /etc/slotwire/slotwire.conf

say "== hardening, manual pages and completion"
# A binary given by SLOTWIRE_BINARY has the flags of its own build.
for program in "$tree/usr/bin/slotwire" ${SLOTWIRE_BINARY:+--} "$tree"/usr/{lib/slotwire/*/slotwire,bin/*-loadgen}; do
  [ "$program" != -- ] || break
  elf=$(readelf --wide --dynamic --program-headers --dyn-syms "$program")
  for mark in 'Flags: NOW PIE' GNU_RELRO __stack_chk_fail __snprintf_chk; do
    [[ $elf == *"$mark"* ]] || fail "$program lacks $mark"
  done
done
zgrep -q 'server\\-nic' "$tree/usr/share/man/man1/slotwire-benchmark.1.gz" || fail "slotwire-benchmark(1) lacks the options"
zgrep -q 'test\\-config' "$tree/usr/share/man/man1/slotwire.1.gz" || fail "slotwire(1) lacks the options"
zgrep -q 'maxmemory\\-policy' "$tree/usr/share/man/man5/slotwire.conf.5.gz" || fail "slotwire.conf(5) lacks the directives"
for tool in accept loadgen; do
  zgrep -q 'pass\\-file' "$tree/usr/share/man/man1/slotwire-$tool.1.gz" || fail "slotwire-$tool(1) lacks the options"
done
"$root/tests/package/documents.py" "$tree/usr/share/doc/slotwire" || fail "the documentation has dead links"
[[ $(dpkg-deb -f "$work/$deb" Built-Using) == "dpdk (= "*"lua5.1 (= "* ]] || fail "Built-Using"

say "== the baseline binary and the launcher's choice serve requests"
starts=0
for level in x86-64-v2 ""; do
  ip netns add "$netns"
  ip netns exec "$netns" chroot "$tree" env ${level:+"SLOTWIRE_CPU=$level"} slotwire /etc/slotwire/slotwire.conf > "$work/start.log" 2>&1 &
  node=$!
  for _ in $(seq 300); do
    [ "$(redis-cli -s "$tree/var/lib/slotwire/slotwire.sock" ping 2> /dev/null)" = PONG ] && break
    kill -0 $node || fail "the node did not start"
    sleep 0.1
  done
  # The host address that the packaged configuration suggests.
  ip netns exec "$netns" ip addr add 10.79.0.254/24 dev slotwire0
  cli() { ip netns exec "$netns" timeout 10 redis-cli -h 10.79.0.1 "$@"; }
  starts=$((starts + 1)) # the previous run persisted the counter
  [ "$(cli incr starts)" = $starts ] || fail "the node does not reply, or has lost its data"
  cli info server | grep '^executable' | grep "${level:-x86-64-v}" || fail "the launcher selected the wrong binary"
  kill $node
  wait $node || fail "the node did not shut down cleanly"
  node=''
  ip netns del "$netns"
done

say "== a cluster of three as an ordinary user"
inside apt-get install -y --no-install-recommends iproute2 python3 redis-tools >> "$work/apt.log" 2>&1 || fail "apt-get install"
cp "$root/tests/package/cluster.sh" "$tree/"
inside /cluster.sh

say "== unsupported CPU"
output=$(qemu-x86_64 -cpu core2duo "$tree/usr/bin/slotwire" --version 2>&1) && fail "the node started on an unsupported CPU: $output"
[[ $output == *"DPDK needs SSE4.2"* ]] || fail "unexpected message on an unsupported CPU: $output"
[ -n "${SLOTWIRE_BINARY:-}" ] ||
  qemu-x86_64 -cpu Nehalem "$tree/usr/lib/slotwire/x86-64-v2/slotwire" --help-all > /dev/null || fail "the x86-64-v2 binary does not run on Nehalem"

say "== remove keeps data and configuration; purge deletes them"
echo "# mine" >> "$tree/etc/slotwire/slotwire.conf"
inside dpkg --remove slotwire > "$work/remove.log" 2>&1 || fail "dpkg --remove failed"
[ ! -e "$tree/usr/bin/slotwire" ] && [ -d "$tree/var/lib/slotwire/appendonlydir" ] || fail "removal kept the binary or deleted the data"
grep -q "# mine" "$tree/etc/slotwire/slotwire.conf" || fail "removal deleted the configuration"
inside dpkg --purge slotwire >> "$work/remove.log" 2>&1 || fail "dpkg --purge failed"
[ -z "$(files)" ] || fail "files remain after the purge: $(files)"

umount -l "$tree/proc" "$tree/sys" # the container mounts its own
inside apt-get install -y --no-install-recommends systemd logrotate >> "$work/apt.log" 2>&1 || fail "apt-get install"
previous_package "$tree/previous.deb"
container_start
if [ -e "$tree/previous.deb" ]; then
  test_upgrade
  test_upgrade_of_level_7_0
  test_upgrade_of_invalid_file
  test_upgrade_as_root
fi
test_new_installation
test_logrotate
test_template
test_watchdog
test_removal
