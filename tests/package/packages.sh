# shellcheck shell=bash disable=SC2154  # sourced after scripts/lib.sh
# Provides the packages and the earlier releases that the tests install.

previous_release=b852728 # the last one whose service runs as root
recent_release=66fc518
# shellcheck disable=SC2034
previous_needs=(liblua5.1-0) # beyond the dependencies of the current package

in_git() { git -c safe.directory='*' -C "$root" "$@"; }

# with_debian_tools COMMAND...: earlier releases were written for Debian's own GCC, and their scripts/package expects
# Debian's libstdc++ to be found first.
with_debian_tools() {
  need_packages gcc
  CC=/usr/bin/gcc LD_LIBRARY_PATH=/usr/lib/$(/usr/bin/gcc -print-multiarch) "$@"
}

release_can_be_built() {
  pkg-config --max-version=22.12 libdpdk && in_git cat-file -e "$1" && return 0
  say "skipping the upgrade from $1, whose build needs the git history and DPDK 22.11"
  return 1
}

# release_build COMMIT TARGET...: builds in build-package/COMMIT/build. Optimisation would only take time.
release_build() {
  local source=$root/build-package/$1
  if [ ! -e "$source/build/build.ninja" ]; then
    rm -rf "$source"
    mkdir -p "$source"
    in_git archive "$1" | tar -x -C "$source"
    with_debian_tools meson setup "$source/build" "$source" -Dtests=disabled -Dlto=false -Doptimization=0 -Dwerror=false \
      > /dev/null
  fi
  ninja -C "$source/build" "${@:2}" > "$source/build.log" || die "cannot build $1: see $source/build.log"
}

# recent_package FILE: packages that build of a recent release with its own scripts/package. Creates no file if the
# release cannot be built here.
recent_package() {
  local source=$root/build-package/$recent_release
  release_can_be_built $recent_release || return 0
  release_build $recent_release main/slotwire bench/slotwire-loadgen
  SLOTWIRE_BINARY=$source/build/main/slotwire with_debian_tools "$source/scripts/package" "$source"
  cp "$source"/slotwire_*.deb "$1"
}

# current_package FILE: builds the package of this tree, unless SLOTWIRE_PACKAGE names one.
current_package() {
  local built=$root/build-package/current
  if [ -z "${SLOTWIRE_PACKAGE:-}" ]; then
    rm -rf "$built"
    "$root/scripts/package" "$built"
  fi
  cp "${SLOTWIRE_PACKAGE:-$(echo "$built"/*.deb)}" "$1"
}

# previous_package FILE: builds the package of the previous release with that release's own scripts/package, unless
# SLOTWIRE_OLD_PACKAGE names it. Creates no file if that release cannot be built here.
previous_package() {
  local source=$root/build-package/$previous_release-package
  local package=${SLOTWIRE_OLD_PACKAGE:-$source/slotwire_0.1.0_amd64.deb} level
  if [ -z "${SLOTWIRE_OLD_PACKAGE:-}" ] && [ ! -e "$package" ]; then
    release_can_be_built $previous_release || return 0
    rm -rf "$source"
    mkdir -p "$source"
    in_git archive $previous_release | tar -x -C "$source"
    # Its script keeps the options of existing build directories. Optimisation would only take time.
    for level in x86-64-v2 x86-64-v3; do
      with_debian_tools meson setup "$source/build-package/$level" "$source" -Dmarch=x86-64-v2 -Dtests=disabled -Dlto=false \
        -Doptimization=0 -Ddebug=false -Dwerror=false --prefix=/usr --sysconfdir=/etc --localstatedir=/var > /dev/null
    done
    with_debian_tools "$source/scripts/package" "$source"
  fi
  cp "$package" "$1"
}
