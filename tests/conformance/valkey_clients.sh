#!/usr/bin/env bash
# Runs valkey_clients.py in a lab with two nodes and Valkey 9.1.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
export ACL_FILE=$dir/users.acl
touch "$ACL_FILE"
SLOTWIRE_EXTRA="aclfile $ACL_FILE;repl-diskless-sync-delay 0;${SLOTWIRE_EXTRA:-}" \
  "$here/../lib/with_peer" valkey-9.1 "$here/../lib/with_lab" 2 standalone python3 "$here/valkey_clients.py"
