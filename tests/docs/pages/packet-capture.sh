# shellcheck shell=bash disable=SC2034,SC2154
# before: CAPTURE START
start 1
# before: CAPTURE STOP
node 1 SET greeting hello
# before: CAPTURE STATUS
grep -q greeting debug.pcapng
await 1 capture_state:ended CAPTURE STATUS
