#!/usr/bin/env bash
# Cross-compiles for arm64, and runs the quick start, the unit tests and the quick tier under qemu-user.
# It adds a foreign architecture to dpkg, so tests/platforms.sh runs it in a root file system of its own,
# and provides the cross compiler.
# shellcheck source=scripts/lib.sh disable=SC2154
. "$(dirname "$0")/../scripts/lib.sh"

# Tests that cannot pass here, and what they lack.
excluded=(
  keyspace/huge_pages      # madvise(), which qemu-user ignores
  keyspace/ks_memory       # the same
  cluster/nodes_file       # ptrace()
  main/watchdog            # a thread that can be stopped without holding a lock of qemu-user itself
  drivers/port_tap         # the socket option PACKET_IGNORE_OUTGOING
  lab/out_of_memory_copies # a data limit that spares qemu itself
  lab/vlan                 # slotwire-guard
  main/doctor              # a second user in the user namespace
  lab/admin                # the same
  lab/kernel_access        # the same
  missing_packages         # native libraries
)

# The oracle is Redis for arm64, because long double and out-of-range conversions depend on the architecture.
packages=(pkgconf:arm64 libstdc++6:arm64 qemu-user)
for package in "${build_packages[@]}" "${run_packages[@]}"; do
  if [[ $package == @(*-dev|redis-*) ]]; then packages+=("$package:arm64"); else packages+=("$package"); fi
done
dpkg --add-architecture arm64
need_packages "${packages[@]}" "${test_packages[@]}"
options=()
for option in "${test_build[@]}"; do [[ $option == -Dmarch=* ]] || options+=("$option"); done # the cross file has its own
build_node "${options[@]}" --cross-file "$root/configs/arm64-cross.ini"
# with_arm64 has no network, so the npm packages of interop/clients are installed first.
SLOTWIRE_BUILD=$build_dir bash -e "$root/tests/interop/packages.sh"

mapfile -t tests < <({
  meson test -C "$build_dir" --no-rebuild --list --suite unit | sed 's/.*[ :]//'
  sed 's/#.*//' "$root/tests/quick.txt" | xargs -n 1
} | sort -u | grep -vxF "$(printf '%s\n' "${excluded[@]}")")

export SLOTWIRE_BINARY=$node_binary SLOTWIRE_SEED=${SLOTWIRE_SEED-1}
# shellcheck disable=SC2016
"$root/tests/lib/with_arm64" bash -ec '"$0"; "$0" --stop' "$root/scripts/quickstart"
"$root/tests/lib/with_arm64" meson test -C "$build_dir" --no-rebuild --print-errorlogs -t 10 "${tests[@]}"
