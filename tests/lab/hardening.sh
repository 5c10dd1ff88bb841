#!/usr/bin/env bash
# Hardening lines for commands that only Redis has (MODULE, SCRIPT DEBUG) are accepted in the configuration and in an
# ACL file, and survive CONFIG REWRITE, ACL SAVE and a restart.
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd)
export SLOTWIRE_LAB=test-hardening-$$
dir=/tmp/slotwire-$SLOTWIRE_LAB/node-1
rules='+@all -script|debug -module'
export SLOTWIRE_EXTRA="rename-command MODULE \"\";user app on nopass ~* $rules"
lab() { "$root/scripts/lab" "$@"; }
trap 'code=$?; lab down; exit $code' EXIT
fail() { echo "FAIL: $*"; exit 1; }
cli() { lab exec timeout 10 redis-cli -h 10.77.0.1 "$@" 2>&1; }
has_rules() { grep -qxF "user app on nopass ~* resetchannels $rules" || fail "$1 lacks the rules"; }

lab up 1 standalone
cli acl list > "$dir/users.acl"
has_rules "ACL LIST" < "$dir/users.acl"
[ "$(cli acl setuser second)" = OK ] || fail "ACL SETUSER" # otherwise the user lines stay as they are
[ "$(cli config rewrite)" = OK ] || fail "CONFIG REWRITE"
has_rules "the rewritten configuration" < "$dir/slotwire.conf"
grep -qx 'rename-command MODULE ""' "$dir/slotwire.conf" || fail "CONFIG REWRITE lost rename-command"

lab node 1 stop
sed -i '/^user /d' "$dir/slotwire.conf"
echo "aclfile $dir/users.acl" >> "$dir/slotwire.conf"
lab node 1 start
: > "$dir/users.acl"
[ "$(cli acl save)" = OK ] || fail "ACL SAVE"
has_rules "the saved ACL file" < "$dir/users.acl"
[ "$(cli acl load)" = OK ] || fail "ACL LOAD"
echo 'user typo on -modul' >> "$dir/users.acl"
[[ $(cli acl load) == *"Unknown command or category name"* ]] || fail "a misspelled command was accepted"
