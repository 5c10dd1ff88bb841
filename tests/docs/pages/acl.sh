# shellcheck shell=bash disable=SC2034,SC2154
# before: ACL SETUSER
start 1
node 1 SET orders:17 shipped
# at the end
node 1 --user reports --pass secret GET cart:3 | grep -q 'NOPERM.*a key'
node 1 ACL LOG 1 | grep -x cart:3
node 1 ACL DRYRUN reports GET orders:18 | grep -x OK
