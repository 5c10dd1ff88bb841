# shellcheck shell=bash disable=SC2034,SC2154
# before: SCRUB START
SLOTWIRE_EXTRA="repl-diskless-sync-delay 0" start 2
node 2 REPLICAOF 10.77.0.1 6379
node 1 SET balance 100
await 2 100 GET balance
await 1 1 WAIT 1 100
node 2 CONFIG SET replica-read-only no
node 2 SET balance 900
node 2 CONFIG SET replica-read-only yes
# before: SCRUB STATUS
await 1 scrub_in_progress:0 INFO replication
# at the end
await 1 scrub_result:repaired INFO replication
test "$(node 2 GET balance)" = 100
