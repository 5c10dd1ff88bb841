#!/usr/bin/env bash
# redis_source.sh SERVER [CASE...]: migrations from redis-7.0 (the redis-server in PATH), redis-8.8 or valkey-9.1.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
peer=()
[ "$1" = redis-7.0 ] || peer=("$here/../../lib/with_peer" "$1")
SOURCE_SERVER=$1 STANDBY_NODES=2 exec "${peer[@]}" "$here/standby.sh" standby_redis "${@:2}"
