# shellcheck shell=bash disable=SC2034,SC2154,SC2016
# before: SET greeting hello
mapfile -t link < <(sed -n '/^```conf/,/^```$/{/^```/!p}' "$root/docs/operations/standby.md")
start_deployed 4 "${link[@]}"
redis-cli --cluster create 10.77.0.{1..3}:6379 --cluster-yes
node 4 CLUSTER ADDSLOTSRANGE 0 16383
await_cluster 1 2 3 4
# before: cluster promote
for i in 1 2 3; do lab node $i kill; done
await 4 site_link_up:0 INFO site
# before: cluster follow
for i in 1 2 3; do lab node $i start; done
await 1 site_role:fenced INFO site
# at the end
redis-check-rdb "$machine"/diverged-*.rdb
node 1 -c SET greeting back
await 4 back GET greeting
