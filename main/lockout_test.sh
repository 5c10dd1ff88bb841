#!/usr/bin/env bash
# --test-config warns if protected mode will reject the clients of a port, and only then. Needs no root.
set -euo pipefail
node=$(realpath "$1")
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
failed=0

# check WARNINGS DIRECTIVE...: the configuration is valid and produces that many lockout warnings.
check() {
  local wanted=$1 output count
  shift
  output=$("$node" --test-config --nic tap:sw0 --ip 10.77.0.1/24 --ip6 fd77::1/64 "$@" 2>&1) ||
    { echo "FAILED: $*: exit code $?: $output"; failed=1; }
  count=$(grep -c '^WARNING: .*-DENIED.*requirepass.*protected-mode no' <<< "$output") || true
  [ "$count" = "$wanted" ] || { echo "FAILED: $*: $count warnings instead of $wanted: $output"; failed=1; }
}

routed=(--protected-mode yes --gateway 10.77.0.254)
check 1 "${routed[@]}"
check 1 --protected-mode yes --gateway6 fd77::fe
check 1 "${routed[@]}" --gateway6 fd77::fe
check 1 --gateway 10.77.0.254
check 1 --nic af_packet:lo
check 0 --protected-mode yes
check 0 "${routed[@]}" --protected-mode no
check 0 "${routed[@]}" --requirepass secret

# A rule for the default user takes precedence over requirepass. Other users do not matter.
check 0 "${routed[@]}" --user default on '>secret'
check 0 "${routed[@]}" --user default off
check 1 "${routed[@]}" --user default off nopass
check 1 "${routed[@]}" --user default on nopass --requirepass secret
check 1 "${routed[@]}" --user app on '>secret'

mkdir data
echo 'user default on >secret' > data/closed.acl
echo 'user default on nopass' > data/open.acl
echo 'user app on >secret' > data/other.acl
check 0 "${routed[@]}" --dir data --aclfile closed.acl
check 1 "${routed[@]}" --dir data --aclfile open.acl --requirepass secret
check 0 "${routed[@]}" --dir data --aclfile other.acl
check 0 "${routed[@]}" --dir data --aclfile other.acl --requirepass secret

exit "$failed"
