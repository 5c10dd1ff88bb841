#!/usr/bin/env bash
# Runs the README's commands, scripts/quickstart and scripts/test, on fresh root file systems from debootstrap.
# usage: tests/platforms.sh [--build-only | --start-only] [PLATFORM...]    (as root; default: all)
# --build-only builds the node, and --start-only also starts it once.
# SLOTWIRE_PLATFORMS_DIR keeps the root file systems and their builds for the next run.
# GCC and Node.js come from conda-forge (tests/lib/with_peer), because Debian's releases have older ones.
# A platform whose packages cannot be downloaded is skipped. The exit status is 77 if all were skipped.
# shellcheck source=scripts/lib.sh disable=SC2154
. "$(dirname "$0")/../scripts/lib.sh"

# Name: Debian suite, target architecture, native compiler, further options of meson setup.
# scripts/test_builds.py lists those of the suite "platforms".
declare -A platforms=(
  [debian13]='trixie amd64 gcc'
  [optimised]='trixie amd64 gcc -Dbuildtype=release -Dtests=disabled'
  [sid]='sid amd64 gcc'
  [clang]='trixie amd64 clang-22'
  [arm64]='bookworm arm64 gcc -Dany_compiler=true' # GCC 16 is not packaged as a cross compiler
)
# The platform "optimised" is part of the full tier. Its node is built like an installed one, with LTO, and it runs these
# tests instead of the quick tier. They exercise fibers, Lua and the functions that are replaced at link time.
optimised_tests=(symbols lab/pipelines lab/tls_clients conformance/resp3 conformance/scripts_resp2)

# inside TREE COMMAND...: runs COMMAND in TREE's copy of the source, in mount and PID namespaces of its own, so
# that no mount or process outlives it. It uses pivot_root, because the kernel refuses user namespaces after a chroot.
inside() {
  local settings=("PATH=$tools:/usr/sbin:/usr/bin:/sbin:/bin" HOME=/root LC_ALL=C.UTF-8) name status=0
  for name in http_proxy https_proxy no_proxy SLOTWIRE_SEED SLOTWIRE_LAB_TMPFS; do
    [ -z "${!name+set}" ] || settings+=("$name=${!name}")
  done
  # shellcheck disable=SC2016
  unshare --mount --propagation private --pid --kill-child bash -ec '
    mount --bind "$1" "$1" && cd "$1"
    mount -t proc proc proc && mount --rbind /sys sys && mount --rbind /dev dev && mount -t tmpfs run run
    mkdir -p ".$2" && mount --bind -o ro "$2" ".$2"
    pivot_root . mnt && umount --lazy /mnt
    exec env --ignore-environment --chdir=/slotwire "${@:3}"' inside "$1" "$SLOTWIRE_PEERS" "${settings[@]}" "${@:2}" &
  running=$! # in the background, so that a signal interrupts the wait
  wait "$running" || status=$?
  running=
  return $status
}

# tree_create TREE SUITE
tree_create() {
  [ ! -e "$1/bootstrapped" ] || return 0
  rm -rf --one-file-system "$1"
  # The tree is disposable, so dpkg need not wait for the disk.
  install -D -m 644 <(echo force-unsafe-io) "$1/etc/dpkg/dpkg.cfg.d/unsafe-io" &&
    unshare --mount debootstrap --variant=minbase "$2" "$1" "$(mirror)" && touch "$1/bootstrapped"
}

# tree_update TREE: copies the source, with its timestamps for an incremental build, and the host's network settings.
# tar exits with 1 if a concurrent test adds a file, such as Python's bytecode, to a directory that it is reading.
tree_update() {
  mkdir -p "$1/slotwire" &&
    find "$1/slotwire" -mindepth 1 -maxdepth 1 ! -name 'build*' -exec rm -rf {} + &&
    { tar -C "$root" -c --exclude=./.git --exclude='./build*' . || [ $? = 1 ]; } |
    tar -C "$1/slotwire" -x --no-same-owner &&
    cp -L /etc/hosts /etc/resolv.conf "$1/etc/" &&
    { [ -z "${NODE_EXTRA_CA_CERTS:-}" ] || install -D -m 644 "$NODE_EXTRA_CA_CERTS" "$1/extra-ca.crt"; }
}

# tools_install NAME: sets tools to the directories of the platform's compilers and Node.js, as a part of PATH.
tools_install() {
  local peers=(gcc-16 node-26) peer path
  [ "$1" != arm64 ] || peers+=(gcc-arm64-15)
  tools=''
  for peer in "${peers[@]}"; do
    "$root/tests/lib/with_peer" "$peer" true || return
    path=$("$root/tests/lib/with_peer" "$peer" printenv PATH)
    tools+=${tools:+:}${path%%:*}
  done
}

# platform_test NAME
platform_test() {
  local tree=$work/$1 suite architecture compiler options
  read -r suite architecture compiler options <<< "${platforms[$1]}"
  local run=(inside "$tree" "CC=$compiler" "SLOTWIRE_LAB=platform-$1" ${NODE_EXTRA_CA_CERTS:+NODE_EXTRA_CA_CERTS=/extra-ca.crt}
    "SLOTWIRE_MESON_OPTIONS=-Dstrict=true $options ${SLOTWIRE_MESON_OPTIONS:-}")
  rm -f "$tree"/tmp/slotwire-apt.*
  tree_create "$tree" "$suite" > "$work/$1.log" 2>&1 || { tail "$work/$1.log"; return 1; }
  tree_update "$tree" || return 1
  # need_packages tolerates a failed update, and would then install from the package lists that debootstrap left.
  inside "$tree" apt-get update -qq --error-on=any < /dev/null >> "$work/$1.log" 2>&1 || { tail "$work/$1.log"; return 1; }
  if [ "$architecture" = arm64 ]; then
    "${run[@]}" tests/arm64.sh < /dev/null
    return
  fi
  # shellcheck disable=SC2016
  "${run[@]}" bash -ec '. scripts/lib.sh
    [ "$CC" = gcc ] || need_packages "$CC"
    need_packages "${build_packages[@]}" "${run_packages[@]}" openssl
    build_targets=(main/slotwire)
    [ -z "$0" ] || build_node "${test_build[@]}"' "$only" < /dev/null || return 1
  [ "$only" != --start-only ] || "${run[@]}" bash -ec 'scripts/lab up 1; scripts/lab down' < /dev/null || return 1
  [ -z "$only" ] || return 0
  local tests=(scripts/test)
  # The full tier tests the ports only with Debian 12's DPDK.
  [ "$suite" = bookworm ] || tests=(bash -ec 'scripts/test; scripts/test port')
  [ "$1" != optimised ] || tests=(meson test -C build --no-rebuild --print-errorlogs -t 3 "${optimised_tests[@]}")
  "${run[@]}" bash -ec 'scripts/quickstart; scripts/quickstart --stop; "$@"' - "${tests[@]}" < /dev/null
}

# download_has_failed NAME: reads the logs of debootstrap and apt. need_packages keeps its log only after a failure.
download_has_failed() {
  grep -qsE "^E: (Failed getting|Couldn't download|Failed to fetch|Release file .* is expired)" \
    "$work/$1.log" "$work/$1"/tmp/slotwire-apt.*
}

only=
[[ ${1:-} != --@(build|start)-only ]] || { only=$1; shift; }
names=("$@")
[ $# != 0 ] || mapfile -t names < <(printf '%s\n' "${!platforms[@]}" | sort)
for name in "${names[@]}"; do
  [ -n "${platforms[$name]:-}" ] || die "unknown platform '$name'; the platforms are: ${!platforms[*]}"
done
[ "$(id -u)" = 0 ] || die "root is required"
need_packages debootstrap
SLOTWIRE_PEERS=$(realpath -m "${SLOTWIRE_PEERS:-$build_dir/peers}")
export SLOTWIRE_PEERS

if [ -n "${SLOTWIRE_PLATFORMS_DIR:-}" ]; then
  work=$(realpath -m "$SLOTWIRE_PLATFORMS_DIR")
  mkdir -p "$work"
else
  work=$(mktemp -d /var/tmp/slotwire-platforms.XXXXXX)
  trap 'rm -rf --one-file-system "$work"' EXIT
fi
running=
trap '[ -z "$running" ] || kill -KILL "$running"; exit 130' INT TERM

passed=0 failed=0 skipped=0
for name in "${names[@]}"; do
  say "== platform $name: ${platforms[$name]} =="
  tools_install "$name" || exit
  if platform_test "$name"; then
    say "ok   $name"
    passed=$((passed + 1))
    continue
  fi
  if download_has_failed "$name"; then
    say "The packages for $name cannot be downloaded from $(mirror); set SLOTWIRE_VM_MIRROR to use another mirror."
    if [ "$name" != optimised ]; then # the full tier and CI must not pass without it
      say "SKIP $name"
      skipped=$((skipped + 1))
      continue
    fi
  fi
  say "FAIL $name"
  failed=$((failed + 1))
done
printf 'Ok: %s\nFail: %s\nSkipped: %s\n' $passed $failed $skipped
[ $failed = 0 ] || exit 1
[ $passed != 0 ] || exit 77
