# shellcheck shell=bash disable=SC2154  # sourced after scripts/lib.sh
# Provides the packages and the previous release that the tests install.

previous_release=92be9943 # 0.6.0
release_source=$root/build-package/$previous_release

in_git() { git -c safe.directory='*' -C "$root" "$@"; }

release_can_be_built() {
  in_git cat-file -e $previous_release && return 0
  say "skipping the upgrade from $previous_release, whose build needs the git history"
  return 1
}

# release_build TARGET...: builds in $release_source/build. Optimisation would only take time.
release_build() {
  if [ ! -e "$release_source/build/build.ninja" ]; then
    rm -rf "$release_source"
    mkdir -p "$release_source"
    in_git archive $previous_release | tar -x -C "$release_source"
    meson setup "$release_source/build" "$release_source" -Dtests=disabled -Dlto=false -Doptimization=0 -Dwerror=false > /dev/null
  fi
  ninja -C "$release_source/build" "$@" > "$release_source/build.log" ||
    die "cannot build $previous_release: see $release_source/build.log"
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

# previous_package FILE: packages that build, or SLOTWIRE_OLD_BINARY, with the release's own scripts/package, unless
# SLOTWIRE_OLD_PACKAGE names the package. Creates no file if the release cannot be built here.
previous_package() {
  if [ -z "${SLOTWIRE_OLD_PACKAGE:-}" ]; then
    release_can_be_built || return 0
    if [ -n "${SLOTWIRE_OLD_BINARY:-}" ]; then
      release_build build.ninja # for the sources
    else
      release_build main/slotwire bench/slotwire-loadgen
    fi
    SLOTWIRE_BINARY=${SLOTWIRE_OLD_BINARY:-$release_source/build/main/slotwire} "$release_source/scripts/package" "$release_source"
  fi
  cp "${SLOTWIRE_OLD_PACKAGE:-$(echo "$release_source"/slotwire_*.deb)}" "$1"
}
