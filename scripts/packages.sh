# shellcheck shell=bash
# Tells whether a Debian package, or its equivalent on another distribution, is installed. Sourced by lib.sh.

# Debian and its derivatives share package names, so the scripts can install packages there.
uses_apt() { [ -f /etc/debian_version ] && command -v apt-get > /dev/null; }

is_ubuntu() { grep -qsx ID=ubuntu /etc/os-release; }

# package_content NAME: prints the kind and the name of what the scripts use from this Debian package.
package_content() {
  case $1 in
    libc6-dev) echo header stdio.h ;;
    libc6-dev-arm64-cross) echo header /usr/aarch64-linux-gnu/include/stdio.h ;;
    gcc-x86-64-linux-gnu | libc6-dev-amd64-cross) echo program x86_64-linux-gnu-gcc ;;
    libcmocka-dev) echo library cmocka ;;
    libhiredis-dev) echo library hiredis ;;
    libjansson-dev) echo library jansson ;;
    libjemalloc-dev) echo library jemalloc ;;
    liblua5.1-0-dev) echo library lua5.1 ;;
    libnuma-dev) echo library numa ;;
    libpcre2-dev) echo library libpcre2-8 ;;
    liburcu-dev) echo library liburcu-qsbr ;;
    zlib1g-dev) echo library zlib ;;
    libclang-rt-22-dev) echo program clang-22 ;;
    lib*-dev) echo library "${1%-dev}" ;;
    python3-*) echo Python-module "$(tr - _ <<< "${1#python3-}")" ;;
    binutils) echo program ld ;;
    dnsmasq-base) echo program dnsmasq ;;
    dpdk-dev) echo program dpdk-testpmd ;;
    dpkg-dev) echo program dpkg-shlibdeps ;;
    e2fsprogs) echo program mkfs.ext4 ;;
    iproute2) echo program ip ;;
    iputils-ping) echo program ping ;;
    kamailio-redis-modules) echo program kamailio ;;
    ninja-build) echo program ninja ;;
    nftables) echo program nft ;;
    openssh-client) echo program ssh ;;
    openvswitch-switch) echo program ovs-vsctl ;;
    php-*) echo program php ;;
    procps) echo program pgrep ;;
    qemu-system-x86) echo program qemu-system-x86_64 ;;
    qemu-user) echo program qemu-x86_64 ;;
    redis-tools) echo program redis-cli ;;
    rtpengine-daemon) echo program rtpengine ;;
    ruby-sidekiq) echo program sidekiq ;;
    *) echo program "$1" ;;
  esac
}

# package_present NAME
package_present() {
  local kind name
  if uses_apt; then
    [[ $(dpkg-query -W -f '${db:Status-Abbrev}' "$1" 2> /dev/null) == ii* ]]
    return
  fi
  read -r kind name < <(package_content "$1")
  case $kind in
    header) "${CC:-cc}" -E -include "$name" -x c /dev/null ;;
    library) pkg-config --exists "$name" ;;
    Python-module) /usr/bin/python3 -c "import $name" ;;
    program) command -v "$name" ;;
  esac > /dev/null 2>&1
}

# packages_report NAME...: tells the user of another distribution what to install.
packages_report() {
  local package
  echo "The scripts install packages only on Debian and its derivatives. Install the following, then run this again:"
  for package in "$@"; do
    printf '  %-36s (Debian package: %s)\n' "$(package_content "$package" | sed 's/^Python-/Python /')" "$package"
  done
}
