#!/usr/bin/env bash
# A server that is given by path replaces the pinned release in tests and benchmarks, which report its real version.
# Debian's Redis serves as that server.
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/../scripts/lib.sh"
server=$(command -v redis-server) || { say "needs redis-server"; exit 77; }
# shellcheck source=bench/lib/common.sh
. "$root/bench/lib/common.sh"
needs() { false; }
export SLOTWIRE_PEERS=$work SLOTWIRE_REDIS_DIR=${server%/*}
with_peer=$root/tests/lib/with_peer
version=$("$server" --version | grep -oP ' v=\K\S+')

for program in redis-server redis-8.8-server redis-8.8-cli redis-8.8-benchmark; do
  [[ $("$with_peer" redis-8.8 "$program" --version) = *"$version"* ]] || die "$program is not the given one"
done
[ "$(peer_label "$(peer_path redis-8.8)")" = "redis-$version" ] || die "a benchmark does not report version $version"

for directory in "$work" "$(realpath --relative-to=. "$SLOTWIRE_REDIS_DIR")"; do
  ! output=$(SLOTWIRE_VALKEY_DIR=$directory "$with_peer" valkey-9.1 true 2>&1) || die "$directory was accepted"
  [[ $output = *SLOTWIRE_VALKEY_DIR*valkey-server ]] || die "unexpected error for $directory: $output"
done
