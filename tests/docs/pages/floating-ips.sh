# shellcheck shell=bash disable=SC2034,SC2154
# before: floating-ip +
start 2
node 1 SET name first
node 2 SET name second
node 1 CONFIG SET floating-ip +10.77.0.100
test "$(node 100 GET name)" = first
# at the end
await 100 second GET name
