#!/usr/bin/env bash
# Runs valkey-benchmark's function tests and a script, which use the Lua name "server".
set -euo pipefail
lib=$(cd "$(dirname "$0")/../lib" && pwd)
[ "${1:-}" = inside ] || exec "$lib/with_peer" valkey-9.1 "$lib/with_lab" 1 standalone "$0" inside

benchmark() { timeout 60 valkey-9.1-benchmark -h 10.77.0.1 -n 200 -c 2 -q "$@" | tr '\r' '\n'; }

[ "$(benchmark -t function_load,fcall | grep -c 'requests per second')" = 2 ]
benchmark eval 'return server.call("incr", KEYS[1])' 1 counter
[ "$(redis-cli -h 10.77.0.1 get counter)" = 200 ]
