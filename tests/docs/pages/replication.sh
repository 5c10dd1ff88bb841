# shellcheck shell=bash disable=SC2034,SC2154
# before: REPLICAOF
SLOTWIRE_EXTRA="repl-diskless-sync-delay 0" start 2
# before: grep master_link_status
await_link 2
# before: FAILOVER
printf 'SET greeting hello\nWAIT 1 0\n' | node 1 | grep -x 1
test "$(node 2 GET greeting)" = hello
node 2 SET greeting bye | grep -q ^READONLY
# at the end
await 2 role:master INFO replication
await_link 1
