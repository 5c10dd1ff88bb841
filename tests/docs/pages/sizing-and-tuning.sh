# shellcheck shell=bash disable=SC2034,SC2154
# before: keys +=
start 1
node 1 DEBUG POPULATE 100000 user 100
