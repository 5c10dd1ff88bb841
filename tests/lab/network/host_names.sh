#!/usr/bin/env bash
# Runs host_names.py with a private /etc/hosts and /etc/resolv.conf, in a mount namespace.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
files=$(mktemp -d)
trap 'rm -rf "$files"' EXIT
printf 'nameserver 10.77.0.254\noptions timeout:30 attempts:1\n' > "$files/resolv.conf"
printf '127.0.0.1 localhost\n10.77.0.1 one.lab\n10.77.0.2 two.lab\n10.77.0.254 redis.lab\n' > "$files/hosts"
# shellcheck disable=SC2016 # $0 and $@ are those of the inner shell
unshare --mount bash -c 'mount --bind "$0/hosts" /etc/hosts && mount --bind "$0/resolv.conf" /etc/resolv.conf && exec "$@"' \
  "$files" "$here/../../lib/with_lab" 2 standalone python3 "$here/host_names.py" "$@"
