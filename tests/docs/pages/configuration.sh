# shellcheck shell=bash disable=SC2034,SC2154
# before: CONFIG SET maxmemory
start 1
# before: CONFIG SET lcores
systemctl restart slotwire
node 1 CONFIG GET maxmemory | grep -x 104857600
