# shellcheck shell=bash disable=SC2016,SC2034  # sourced: the names are used by the others
# Shared by the scripts: where things are, what Debian packages are needed, how to build. Sourced.
set -euo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
build_dir=${SLOTWIRE_BUILD:-$root/build}
node_binary=${SLOTWIRE_BINARY:-$build_dir/main/slotwire}
# su keeps a user's PATH, which lacks the tools of the administrator.
export PATH=$PATH:/usr/local/sbin:/usr/sbin:/sbin
# The root of all Python imports (pyproject.toml). Scripts that start each other add it only once.
[[ ${PYTHONPATH:-}: == "$root":* ]] || export PYTHONPATH=$root${PYTHONPATH:+:$PYTHONPATH}

# GCC itself is the user's to install, because Debian's is too old. It needs make to run link-time optimisation on
# several CPUs.
build_packages=(binutils libc6-dev make mold meson ninja-build pkg-config python3 libdpdk-dev liburcu-dev libjemalloc-dev
  libcmocka-dev libxxhash-dev libssl-dev libbsd-dev libxdp-dev libbpf-dev libelf-dev libnuma-dev
  libjansson-dev libpcap-dev libibverbs-dev zlib1g-dev libhiredis-dev liblzf-dev liblz4-dev libisal-dev liblua5.1-0-dev
  libmnl-dev libpcre2-dev libcap-dev)
run_packages=(redis-server redis-tools iproute2 procps)
test_packages=(curl openssl python3-scapy python3-redis python3-yaml iputils-ping dnsmasq-base e2fsprogs ethtool keepalived nftables
  tcpdump)
# What tests/interop/applications has run on the node.
application_packages=(python3-celery python3-redis python3-django-redis python3-channels-redis ruby-sidekiq
  php-cli php-redis kamailio kamailio-redis-modules)

say() { printf '%s\n' "$*"; }
die() { printf '%s: %s\n' "$(basename "$0")" "$*" >&2; exit 1; }

# need_root ARG...: the script's own arguments. Without root it begins anew as root, by sudo or else su, which ask for
# a password where they want one; CC and the settings SLOTWIRE_* go along.
need_root() {
  [ "$(id -u)" = 0 ] || exec_as_root "$root/scripts/$(basename "$0")" "$@"
}

# exec_as_root COMMAND...: replaces this shell.
exec_as_root() {
  [ -z "${SLOTWIRE_ASKED:-}" ] || die "root is required, but sudo or su did not grant it"
  local again=(env SLOTWIRE_ASKED=1) name
  for name in ${CC:+CC} $(compgen -e SLOTWIRE_); do again+=("$name=${!name}"); done
  again+=("$@")
  if command -v sudo > /dev/null; then exec sudo "${again[@]}"; fi
  [ -t 0 ] || die "root is required, but sudo is not installed and su has no terminal for its password prompt; run this as root"
  say "$(basename "$0") requires root; enter the root password for su"
  exec su -c "$(printf '%q ' "${again[@]}")"
}

# Succeeds if this user can run a lab without root. Creating a user namespace proves nothing: Ubuntu's AppArmor policy
# permits that, but denies every capability in it. /dev/net/tun may also be closed to the user.
user_namespaces_work() {
  unshare --map-root-user --net --mount sh -c \
    'mount -t tmpfs none /run && ip netns add probe && ip netns exec probe ip tuntap add probe mode tap' &> /dev/null
}

# warn_if_busy: warns before a measurement if other processes keep at least half of the other CPUs busy.
warn_if_busy() {
  local running=0 looks=20 others=$(($(nproc) - 1)) now i
  for ((i = 0; i < looks; i++)); do
    read -r _ _ _ now _ < /proc/loadavg
    running=$((running + ${now%/*} - 1)) # without this one
    sleep 0.05
  done
  [ $((2 * running)) -lt $((looks * (others > 0 ? others : 1))) ] ||
    say "warning: the machine is busy ($(((running + looks / 2) / looks)) runnable tasks on $(nproc) CPUs); the results will be unreliable" >&2
}

# shellcheck source=scripts/packages.sh
. "$root/scripts/packages.sh"
installed=

# need_packages NAME...: installs the missing Debian packages; only the installation runs as root. On another
# distribution it names what is missing and exits.
need_packages() {
  local missing=()
  for p in "$@"; do
    [[ " ${missing[*]} " == *" $p "* ]] || package_present "$p" || missing+=("$p")
  done
  [ ${#missing[@]} = 0 ] && return 0
  if ! uses_apt; then
    packages_report "${missing[@]}" >&2
    die "required packages are missing"
  fi
  if [ "$(id -u)" != 0 ]; then
    say "Root is required to install these packages: ${missing[*]}"
    say "To install them yourself, run as root: apt-get update && apt-get install --no-install-recommends ${missing[*]}"
    (exec_as_root bash -c '. "$1"; shift; need_packages "$@"' "$0" "$root/scripts/lib.sh" "${missing[@]}") || exit
    installed=1
    return 0
  fi
  say "Installing packages: ${missing[*]}"
  local log
  log=$(mktemp /tmp/slotwire-apt.XXXXXX)
  install_packages "$log" "${missing[@]}" || {
    tail -5 "$log" >&2
    die "package installation failed (see $log)"
  }
  rm -f "$log"
  installed=1
}

# In a subshell of its own, whose end takes the policy back however it comes.
install_packages() (
  log=$1; shift
  export DEBIAN_FRONTEND=noninteractive
  # redis-server must not start a daemon of its own here.
  policy=/usr/sbin/policy-rc.d
  if [ ! -e $policy ]; then
    trap 'rm -f $policy' EXIT
    trap 'exit 130' INT TERM
    printf '#!/bin/sh\nexit 101\n' > $policy
    chmod 755 $policy
  fi
  # A fresh machine may still be updating itself; a list that cannot be fetched matters only if a package is in it.
  wait_for_lock=(-o DPkg::Lock::Timeout=300)
  apt-get update -q "${wait_for_lock[@]}" > "$log" 2>&1 < /dev/null || true
  apt-get install -y -q --no-install-recommends "${wait_for_lock[@]}" "$@" >> "$log" 2>&1 < /dev/null
)

# Exits unless Node.js and npm can run the tests' client libraries. Debian's packages are too old to install instead.
need_node() {
  local required=26 found
  found=$(node --version 2> /dev/null) || found=none
  [[ $found =~ ^v([0-9]+) ]] && ((BASH_REMATCH[1] >= required)) && command -v npm > /dev/null && return 0
  die "the tests of client libraries require Node.js $required or later, with npm (found: $found)"
}

# Prints the Debian mirror for debootstrap.
mirror() {
  local from=${SLOTWIRE_VM_MIRROR:-}
  [ -n "$from" ] || from=$(apt-get indextargets --format '$(REPO_URI) $(RELEASE)' 'Created-By: Packages' |
    awk '$2 ~ /^(bookworm|trixie|sid|(old|un)?stable|testing)$|^1[23]/ {print $1; exit}')
  [ -n "$from" ] || die "no Debian mirror in the apt sources; set SLOTWIRE_VM_MIRROR"
  echo "$from"
}

# For the build that the quick start and the tests share: -O2 without LTO, and line numbers for stack traces.
test_build=(-Dbuildtype=debugoptimized -Dc_args=-g1)
# The growth test runs this build under Valgrind, which cannot execute AVX-512. The packages do not use it either.
if grep -qsw avx512f /proc/cpuinfo && [ "$(uname -m)" = x86_64 ]; then test_build+=(-Dmarch=x86-64-v3); fi

# build_node [meson options]: configures once, and again when packages have come; builds what changed: everything,
# build_targets, or what the tests of the meson suites in build_suites need. SLOTWIRE_MESON_OPTIONS adds options to
# meson setup.
build_targets=() build_suites=()
build_node() {
  local again=() options selected
  read -ra options <<< "${SLOTWIRE_MESON_OPTIONS:-}"
  if [ -f "$build_dir/build.ninja" ]; then again=(--reconfigure); fi
  if [ ${#again[@]} = 0 ] || [ -n "$installed" ]; then
    local output
    output=$(meson setup "${again[@]}" "$build_dir" "$root" "$@" "${options[@]}") || {
      grep ERROR <<< "$output" >&2 || true
      die "meson setup failed: see $build_dir/meson-logs/meson-log.txt"
    }
  fi
  local log=$build_dir/build.log
  [ ${#again[@]} != 0 ] || say "Building for the first time. To follow the progress: tail -f $log"
  if [ ${#build_suites[@]} != 0 ]; then
    ninja -C "$build_dir" build.ninja > "$log" 2>&1 || true # what meson knows of the tests may be old
    selected=$("$root/scripts/test_select.py" "$build_dir" "${build_suites[@]}") || exit
    read -ra build_targets <<< "${selected:-build.ninja}"
  fi
  # Since meson 1.7, "all" omits the programs that only tests need.
  local targets=("${build_targets[@]}")
  [ ${#targets[@]} != 0 ] || targets=(all meson-test-prereq)
  ninja -C "$build_dir" "${targets[@]}" > "$log" 2>&1 || { tail -40 "$log" >&2; die "the build failed (see $log)"; }
}
