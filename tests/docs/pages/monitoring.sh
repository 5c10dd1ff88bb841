# shellcheck shell=bash disable=SC2034,SC2154
# before: /healthz
SLOTWIRE_EXTRA="metrics-port 9121" start 1
lab wait "slotwire_link_up 1" curl -s --noproxy '*' http://10.77.0.1:9121/metrics
lab exec ip link set sw1 down
lab wait "is down" curl -s --noproxy '*' http://127.0.0.1:9121/healthz
# before: HOTKEYS START
lab exec ip link set sw1 up
await 1 PONG PING
# before: HOTKEYS GET
node 1 -r 100 get popular
node 1 get rare
node 1 HOTKEYS STOP
