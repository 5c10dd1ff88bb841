# shellcheck shell=bash disable=SC2034,SC2154
# before: maxmemory 8gb
start 1
# before: CLIENT TRACKING
# A key that has been read survives ten times the cache's size in keys that are never read.
node 1 CONFIG SET maxmemory 1mb
node 1 SET popular still-cached
node 1 GET popular
redis-benchmark -h 10.77.0.1 -t set -n 10000 -r 100000000 -d 1000 -P 16 -q
test "$(node 1 GET popular)" = still-cached
node 1 INFO stats | grep '^evicted_keys:[1-9]'
node 1 CONFIG SET maxmemory 0
