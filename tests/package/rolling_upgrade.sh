#!/usr/bin/env bash
# rolling_upgrade.sh RELEASE [DIRECTIVES]: upgrades a cluster of that commit node by node under writes, and rolls it back.
# It builds the release from the git history, unless SLOTWIRE_OLD_BINARY names its executable.
# shellcheck source=scripts/lib.sh disable=SC2154
. "$(dirname "$0")/../../scripts/lib.sh"

release=$1
old=${SLOTWIRE_OLD_BINARY:-}
if [ -z "$old" ]; then
  source_dir=$root/build-package/$release old=$root/build-package/$release/build/main/slotwire
  in_git() { git -c safe.directory='*' -C "$root" "$@"; }
  in_git cat-file -e "$release" || { say "skipped: the git history lacks $release"; exit 77; }
  pkg-config --max-version=22.12 libdpdk || { say "skipped: $release builds only with DPDK 22.11"; exit 77; }
  if [ ! -x "$old" ]; then
    rm -rf "$source_dir"
    mkdir -p "$source_dir"
    in_git archive "$release" | tar -x -C "$source_dir"
    meson setup "$source_dir/build" "$source_dir" -Dtests=disabled -Dlto=false -Doptimization=0 -Dwerror=false > /dev/null
    ninja -C "$source_dir/build" main/slotwire > "$source_dir/build.log" || die "cannot build $release: see $source_dir/build.log"
  fi
fi
SLOTWIRE_BINARY=$old SLOTWIRE_EXTRA="appendonly yes;cluster-node-timeout 15000${2:+;$2}" \
  exec "$root/tests/lib/with_lab" 6 cluster python3 "$root/tests/package/rolling_upgrade.py" "$old" "$node_binary"
