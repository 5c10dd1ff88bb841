#!/usr/bin/env bash
# Creates the files of the cluster secret before the nodes of tls_tickets.py start. Only the links that node 1 opens
# use the secret, as a second TLS layer.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
secret=$(openssl rand -hex 32)
(umask 077; printf '%s\n' "$secret" none > "$TLS_FOLDER/1"; printf '%s\n' none "$secret" > "$TLS_FOLDER/2")
exec "$here/../../lib/with_lab" 2 standalone python3 "$here/tls_tickets.py"
