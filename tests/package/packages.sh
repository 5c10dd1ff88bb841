# shellcheck shell=bash disable=SC2154  # sourced after scripts/lib.sh
# Provides the packages that the tests install.

previous_release=b852728
# shellcheck disable=SC2034
previous_needs=(liblua5.1-0) # beyond the dependencies of the current package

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
  local source=$root/build-package/$previous_release-package in_git=(git -c safe.directory='*' -C "$root")
  local package=${SLOTWIRE_OLD_PACKAGE:-$source/slotwire_0.1.0_amd64.deb} level
  if [ -z "${SLOTWIRE_OLD_PACKAGE:-}" ] && [ ! -e "$package" ]; then
    if ! pkg-config --max-version=22.12 libdpdk || ! "${in_git[@]}" cat-file -e $previous_release; then
      say "skipping the upgrades from $previous_release, whose build needs the git history and DPDK 22.11"
      return 0
    fi
    rm -rf "$source"
    mkdir -p "$source"
    "${in_git[@]}" archive $previous_release | tar -x -C "$source"
    # Its script keeps the options of existing build directories. Optimisation would only take time.
    for level in x86-64-v2 x86-64-v3; do
      meson setup "$source/build-package/$level" "$source" -Dmarch=x86-64-v2 -Dtests=disabled -Dlto=false \
        -Doptimization=0 -Ddebug=false -Dwerror=false --prefix=/usr --sysconfdir=/etc --localstatedir=/var > /dev/null
    done
    "$source/scripts/package" "$source"
  fi
  cp "$package" "$1"
}
