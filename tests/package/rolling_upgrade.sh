#!/usr/bin/env bash
# rolling_upgrade.sh SHAPE [DIRECTIVES]: upgrades a cluster of the previous release node by node under writes, and rolls
# it back. rolling_upgrade.py lists the shapes. The release is built from the git history, unless SLOTWIRE_OLD_BINARY
# names its executable.
# shellcheck source=scripts/lib.sh disable=SC2154
. "$(dirname "$0")/../../scripts/lib.sh"
# shellcheck source=tests/package/packages.sh
. "$root/tests/package/packages.sh"

shape=$1 nodes=6
old=${SLOTWIRE_OLD_BINARY:-}
if [ -z "$old" ]; then
  release_can_be_built || exit 77
  release_build main/slotwire
  old=$release_source/build/main/slotwire
fi
case $shape in
  arbiter) nodes=3 && export SLOTWIRE_EXTRA_3='cluster-arbiter yes;sync-replication no;appendonly no' ;;
  standby | sites) nodes=4 ;;
  shards) ;;
  packaged)
    release_can_be_built || exit 77
    export PACKAGED_FILE=$root/build-package/$previous_release.conf REDISCLI_AUTH=a-long-random-text
    mkdir -p "$root/build-package"
    in_git show "$previous_release:configs/slotwire.conf.in" > "$PACKAGED_FILE"
    ;;
  *) die "no shape is named $shape" ;;
esac
# The old release lacks cluster-bus-port-protected-mode, and the nodes get a secret before the upgrade.
export SLOTWIRE_LAB_BUS=default
SLOTWIRE_BINARY=$old SLOTWIRE_EXTRA="appendonly yes;cluster-node-timeout 15000${2:+;$2}" exec "$root/tests/lib/with_lab" \
  $nodes cluster python3 "$root/tests/package/rolling_upgrade.py" "$old" "$node_binary" "$shape"
