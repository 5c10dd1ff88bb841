# shellcheck shell=bash disable=SC2034,SC2154,SC2016
# before: cluster create
excerpt() { awk -v n="$1" '/^```/ { on = $0 == "```conf" && ++seen == n; next } on' "$root/docs/guide/two-servers.md"; }
mapfile -t server < <(excerpt 1)
export SLOTWIRE_LAB_KERNEL=3 SLOTWIRE_EXTRA_2="availability-zone server-b" SLOTWIRE_EXTRA_4="availability-zone server-b"
start_deployed 4 "${server[@]}"
# The arbiter has no directives but the page's, and those that the lab needs.
on 3
systemctl stop slotwire
rm -r "$machine"/{nodes.conf*,appendonlydir}
{ excerpt 2; grep -E '^(dir|logfile|pidfile) ' "$machine/slotwire.conf"; } > "$TMPDIR/arbiter.conf"
sed "s|/etc/slotwire/|$TMPDIR/|" "$TMPDIR/arbiter.conf" > "$machine/slotwire.conf"
systemctl start slotwire
# before: cluster check
await_survival() { lab wait "The cluster survives" slotwire cluster check "10.77.0.$1"; }
await_survival 1
# before: cluster reconcile
await_agreement 1
await 1 OK SET greeting hello
lab node 2 kill
await 1 OK SET greeting "hello again"
await 1 "10.77.0.2:6379@16379 slave,fail " CLUSTER NODES
# before: VOTERS ACCEPT-LOSS
lab node 3 kill
lab node 1 kill
await 4 "a majority of the voters is unreachable" GET greeting
# at the end
await 4 "hello again" GET greeting
await 4 OK SET greeting bye
lab node 1 start
await_link 1
lab node 3 start
myid() { redis-cli -h "$1" CLUSTER MYID; }
await 4 OK CLUSTER VOTERS SET "$(myid 10.77.0.1)" "$(myid 10.77.0.4)" "$(myid 10.77.0.3)"
await_survival 4
