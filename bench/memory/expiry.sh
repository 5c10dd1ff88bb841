#!/usr/bin/env bash
# Delay of expiry events among many other keys, and eviction among few volatile keys: slotwire, Valkey and Redis
# KEYS is the number of other keys. ONLY, a regular expression, selects cases of bench/memory/expiry.py.
# shellcheck disable=SC2154  # scripts/bench sets root and node_binary
# shellcheck source=bench/lib/common.sh
. "$root/bench/lib/common.sh"

with_servers "${SERVERS:-slotwire valkey-9.1 redis-8.8}" python3 -B -u "$root/bench/memory/expiry.py" "${KEYS:-10000000}" "${ONLY:-.}"
