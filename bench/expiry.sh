#!/usr/bin/env bash
# Delay of expiry events among many other keys, and eviction among few volatile keys: slotwire, Valkey and Redis
# KEYS is the number of other keys. ONLY, a regular expression, selects cases of bench/expiry.py.
# shellcheck disable=SC2154  # scripts/bench sets root and node_binary
# shellcheck source=bench/lib.sh
. "$root/bench/lib.sh"

servers=()
for server in ${SERVERS:-slotwire valkey-9.1 redis-8.8}; do
  program=$node_binary
  if [ "$server" != slotwire ]; then
    program=$("$root/tests/lib/with_peer" "$server" sh -c 'command -v redis-server') || die "cannot find $server: $program"
  fi
  servers+=("$server=$program")
done

ns=swbench-$$
ip netns add "$ns"
namespaces=("$ns")
ip -n "$ns" link set lo up
TMPDIR=$work PYTHONPATH=$root/tests/lib ip netns exec "$ns" python3 -B -u "$root/bench/expiry.py" \
  "${KEYS:-10000000}" "${ONLY:-.}" "${servers[@]}"
