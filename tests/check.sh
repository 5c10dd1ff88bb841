#!/usr/bin/env bash
# Runs scripts/check in a scratch repository. Each checker must report its one bad new file and no other file.
set -euo pipefail
root=$(cd "$(dirname "$0")/.." && pwd)
work=$(mktemp -d /tmp/slotwire-check-test.XXXXXX)
trap 'rm -rf "$work"' EXIT
cd "$work"
failed=0

# expect CASE STATUS FILE...: checks the exit status and the list of files with findings.
expect() {
  local what=$1 wanted="$2 ${*:3}" code=0 got
  scripts/check > output 2>&1 || code=$?
  got="$code $(sed -nE 's/^([^ :]+):[0-9]+:.*/\1/p' output | sort -u | xargs)"
  [ "$got" != "$wanted" ] || return 0
  printf 'FAIL: %s: wanted %s, got %s\n' "$what" "$wanted" "$got"
  cat output
  failed=1
}

ugly_c() { for i in {1..9}; do printf 'int %s_%s( int a ){ return a+%s ; }\n' "$1" "$i" "$i"; done; }

mkdir scripts old tests
cp "$root"/scripts/{check,lib.sh,packages.sh} scripts
cp "$root"/{.clang-format,.shellcheckrc,pyproject.toml} .
printf '/output\n/ignored.c\n' > .gitignore
ugly_c old > old/ugly.c
ugly_c kept > old/kept.c
git init -q
git add .
git -c user.name=test -c user.email=test@localhost commit -qm old
SLOTWIRE_CHECK_SINCE=$(git rev-parse HEAD)
export SLOTWIRE_CHECK_SINCE
expect 'nothing new' 0

mkdir new
mv old/ugly.c new/moved.c
echo 'int more( void ) ;' >> new/moved.c
ugly_c ignored > ignored.c
printf 'def twice(a):\n    return 2 * a\n' | tee tests/helper.py > new/types.py
expect 'a moved file, an ignored one, a test without annotations' 1 new/types.py

ugly_c new > new/format.c
printf 'int defect(void);\nint defect(void)\n{\n    int a[2] = {0};\n    return a[2];\n}\n' > new/defect.c
printf "#!/bin/sh\necho \$1\n" > new/shell
printf 'import os\n' > tests/python.py
printf 'static inline int inlined(void)\n{\n    int a[2] = {0};\n    return a[2];\n}\n' | tee new/alone.h > new/included.h
printf '#include "included.h"\n' > new/includer.c
git add new/format.c
[ "$(id -u)" != 0 ] || chown -R nobody . # as after su in a user's checkout
unset SUDO_UID
expect 'one for each checker' 1 new/alone.h new/defect.c new/format.c new/included.h new/shell new/types.py tests/python.py

SLOTWIRE_CHECK_SINCE=0000000000000000000000000000000000000000
printf 'if true; then\n' > old/broken.sh
expect 'no history' 1 old/broken.sh
grep -q 'without the git history' output || { echo "FAIL: the missing history is not reported"; failed=1; }

printf 'Ok: %s\nFail: %s\n' $((1 - failed)) $failed
exit $failed
