#!/usr/bin/env bash
# ACL users: persistence in the configuration file and in aclfile, a damaged aclfile, and authentication of replicas and
# MIGRATE as a named user, also with a redis-server. No password may appear in a log.
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd)
export SLOTWIRE_LAB=test-users-$$
dir=/tmp/slotwire-$SLOTWIRE_LAB
lab() { "$root/scripts/lab" "$@"; }
stock=
trap 'code=$?; [ -z "$stock" ] || kill "$stock"; lab down; exit $code' EXIT
fail() { echo "FAIL: $*"; exit 1; }
cli() { local node=$1; shift; lab exec timeout 10 redis-cli -h "10.77.0.$node" "$@" 2>&1; }
expect() { # WANTED CMD...
  local wanted=$1 got; shift
  got=$("$@" | tr '\n' ' ' | sed 's/ *$//') || true
  [ "$got" = "$wanted" ] || fail "$*: wanted '$wanted', got '$got'"
  echo "ok   $* -> $got"
}
await() { # WANTED CMD...: within ten seconds
  local wanted=$1; shift
  for _ in $(seq 100); do
    [[ $("$@") == *"$wanted"* ]] && return
    sleep 0.1
  done
  fail "$*: '$wanted' does not come"
}
ann=(--user ann --pass hush-hush --no-auth-warning)

lab up 2 standalone

echo "CONFIG REWRITE and a restart keep them"
expect OK cli 1 acl setuser ann on '>hush-hush' '~a*' '%R~b*' '&n' +@read +set '+select|0' '(~c +get)'
expect OK cli 1 acl setuser default '>other' -debug
expect OK cli 1 -a other --no-auth-warning config rewrite
users=$(cli 1 -a other --no-auth-warning acl list)
lab node 1 stop
lab node 1 start
expect "$(tr '\n' ' ' <<< "$users" | sed 's/ $//')" cli 1 -a other --no-auth-warning acl list
expect "NOAUTH Authentication required." cli 1 get a
expect OK cli 1 "${ann[@]}" set a1 v
expect "NOPERM this user has no permissions to access one of the keys used as arguments" cli 1 "${ann[@]}" set b1 v
expect 1 cli 1 -a other --no-auth-warning acl deluser nobody ann
expect OK cli 1 -a other --no-auth-warning acl setuser default nopass +@all

echo "aclfile: SAVE, LOAD, and one that is damaged"
file=$dir/node-2/users.acl
echo "user default on nopass ~* &* +@all" > "$file"
echo "aclfile users.acl" >> "$dir/node-2/slotwire.conf"
lab node 2 stop
lab node 2 start
expect OK cli 2 acl setuser ann on '>hush-hush' '~*' +@all
expect OK cli 2 acl save
grep -q '^user ann on #[0-9a-f]* ~\* resetchannels +@all$' "$file" || fail "$(cat "$file")"
expect OK cli 2 acl setuser ann -@all
expect OK cli 2 acl load
expect OK cli 2 "${ann[@]}" set k v
cp "$file" "$file.good"
echo "user bob on >hush-hush what" >> "$file"
cli 2 acl load | grep -q "users.acl:3: Error in ACL SETUSER modifier 'what': Syntax error" || fail "a damaged file is taken"
expect "ann default" cli 2 acl users
lab node 2 stop
lab node 2 start > /dev/null 2>&1 && fail "it starts with a damaged aclfile"
cp "$file.good" "$file"
lab node 2 start
true > "$file"
expect OK cli 2 acl load
tail -n 2 "$dir/node-2/slotwire.log" | grep -q "WARNING: any client can connect as the default user without a password" ||
  fail "an empty aclfile opens the node, and the log does not warn of it"
cp "$file.good" "$file"
expect OK cli 2 acl load
expect OK cli 2 config rewrite
! grep -q '^user ' "$dir/node-2/slotwire.conf" || fail "users are in two files"

echo "replicas authenticate as a named user, also with Redis; the replication stream bypasses the replica's ACL"
expect OK cli 2 acl setuser copy on '>hush-hush' +psync +replconf +ping
expect OK cli 1 config set masteruser copy masterauth hush-hush
expect OK cli 1 replicaof 10.77.0.2 6379
await "master_link_status:up" cli 1 info replication
expect OK cli 1 acl setuser default -@all +get +info +replicaof +config +acl '~*'
expect OK cli 2 set from primary
await primary cli 1 get from
expect OK cli 2 eval "redis.call('set', KEYS[1], 'script') return redis.status_reply('OK')" 1 from
await script cli 1 get from
cat > "$dir/redis.conf" << T
bind 10.77.0.254
port 7402
protected-mode no
save ""
dir $dir
masteruser copy
masterauth hush-hush
user copy on >hush-hush +psync +replconf +ping
user mover on >hush-hush ~* +restore +select
T
lab exec redis-server "$dir/redis.conf" > "$dir/redis.log" 2>&1 &
stock=$!
redis() { lab exec timeout 10 redis-cli -h 10.77.0.254 -p 7402 "$@" 2>&1; }
await PONG redis ping
expect OK redis replicaof 10.77.0.2 6379
await "master_link_status:up" redis info replication
await script redis get from
expect OK redis replicaof no one
expect OK cli 1 replicaof 10.77.0.254 7402
await "master_link_status:up" cli 1 info replication
expect OK redis set from stock
await stock cli 1 get from

echo "MIGRATE logs in by name"
expect OK cli 2 set moves v
expect OK cli 2 migrate 10.77.0.254 7402 moves 0 5000 auth2 mover hush-hush
expect v redis get moves
expect OK cli 2 acl setuser mover on '>hush-hush' '~*' +restore +select
expect OK redis migrate 10.77.0.2 6379 moves 0 5000 auth2 mover hush-hush
expect v cli 2 get moves

echo "no password in a log, and none in the slow log"
expect OK cli 2 config set slowlog-log-slower-than 0
cli 2 acl setuser eve '>hush-hush' '<hush' | grep -q redacted || fail "an error shows a password"
expect OK cli 2 auth ann hush-hush
! cli 2 slowlog get 100 | grep hush || fail "the slow log has a password"
! cli 2 acl log | grep hush || fail "ACL LOG has a password"
! grep -l hush "$dir"/node-*/*.log "$dir"/node-*/slotwire.conf | grep -v node-1/slotwire.conf || fail "a password is in a file"
