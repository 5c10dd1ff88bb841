# shellcheck shell=bash disable=SC2034,SC2154
# before: WAITAOF
start 1
node 1 CONFIG SET appendonly yes
node 1 CONFIG REWRITE
await 1 aof_has_dataset:1 INFO persistence
# at the end
lab node 1 kill
lab node 1 start
test "$(node 1 GET greeting)" = hello
node 1 SAVE
ls "$machine"/dump.rdb "$machine"/appendonlydir/appendonly.aof.{*.base.rdb,*.incr.aof,manifest}
