#!/usr/bin/env bash
# Runs cluster_tool_access.py, whose nodes use `nic kernel` on the lab's bridge.
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs the lab's bridge"; exit 77; }
here=$(cd "$(dirname "$0")" && pwd)
TLS_FOLDER=$(mktemp -d /tmp/slotwire-tls-XXXXXX)
export TLS_FOLDER
trap 'rm -rf "$TLS_FOLDER"' EXIT
"$here/../../lib/certificates" "$TLS_FOLDER"
chmod -R a+rX "$TLS_FOLDER"
"$here/../../lib/with_lab" 1 standalone python3 "$here/cluster_tool_access.py"
