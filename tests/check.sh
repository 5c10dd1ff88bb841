#!/usr/bin/env bash
# Runs scripts/check in a scratch repository. Each checker must report its bad new files and no other file.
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
  got="$code $(sed -nE '/^[^ ]*\.[ch]:.*: note: /!s/^([^ :]+):[0-9]+:.*/\1/p' output | sort -u | xargs)"
  [ "$got" != "$wanted" ] || return 0
  printf 'FAIL: %s: wanted %s, got %s\n' "$what" "$wanted" "$got"
  cat output
  failed=1
}

ugly_c() { for i in {1..9}; do printf 'int %s_%s( int a ){ return a+%s ; }\n' "$1" "$i" "$i"; done; }

# reports FILE CHECK: the last run has a finding of this clang-tidy check in the file.
reports() { grep -q "^$1:.*error: .*$2" output || { echo "FAIL: no finding $2 in $1"; failed=1; }; }

# commit DATE
commit() {
  git add .
  GIT_COMMITTER_DATE=$1 git -c user.name=test -c user.email=test@localhost commit -qm test
}

unset SLOTWIRE_BASE SLOTWIRE_BUILD SLOTWIRE_MESON_OPTIONS PYTHONPATH
mkdir -p common old scripts tests/table
cp -r "$root"/scripts/{check,lib.sh,packages.sh,analysis,__init__.py,history.py,test_builds.py,test_plan.py} scripts
cp "$root"/{.clang-format,.clang-tidy,.shellcheckrc,pyproject.toml,meson_options.txt} .
cp "$root/common/check.h" common
cp "$root/tests/table/rows.py" tests/table
printf '/output\n/ignored.c\n/build*\n__pycache__\n' > .gitignore
cat > meson.build <<'T'
project('scratch', 'c')
static_library('old', 'old/kept.c', c_args: ['-std=gnu23', '-DFROM_BUILD=2'])
T
ugly_c old > old/ugly.c
ugly_c kept > old/kept.c
git init -q
commit 2027-01-01T00:00Z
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
printf "#!/bin/sh\necho \$1\n" > new/shell
printf 'import os\n' > tests/python.py
git add new/format.c
expect 'one for each checker' 1 new/format.c new/shell new/types.py tests/python.py
git rm -qf new/format.c
rm new/{shell,types.py} tests/python.py

# Three planted defects, after constructs of C23 and an _Atomic() cast at which a parser might give up.
cat > new/clean.h <<'T'
#include <stdlib.h>

enum colour : unsigned char { RED };
constexpr int SIZE = FROM_BUILD;

[[nodiscard]] static inline int load(void *word)
{
    return *(_Atomic(int) *)word;
}
T
cat > new/double_free.c <<'T'
#include "clean.h"

void release(void)
{
    void *block = malloc(SIZE);
    free(block);
    free(block);
}
T
cat > tests/null_test.c <<'T'
#include "../new/clean.h"

int first(void)
{
    int *word = nullptr;
    return load(word);
}
T
cat > new/overflow.h <<'T'
#include "clean.h"

static inline void fill(void)
{
    int values[SIZE];
    for (int i = 0; i <= SIZE; i++)
        values[i] = i;
}
T
printf 'unknown_type value;\n' > new/unparsed.c
defective=(new/double_free.c new/overflow.h new/unparsed.c tests/null_test.c)
expect 'uncommitted defects' 1 "${defective[@]}"
reports new/double_free.c unix.Malloc
reports tests/null_test.c core.NullDereference
reports new/overflow.h security.ArrayBound
reports new/unparsed.c clang-diagnostic-error

commit 2027-01-02T00:00Z
printf 'int later;\n' > new/later.c
commit 2027-01-02T01:00Z
expect 'a clean checkout without a remote' 1 "${defective[@]}"

printf '/* Changed. */\n' >> new/double_free.c
commit 2027-01-03T00:00Z
expect 'only the changed files' 1 new/double_free.c

[ "$(id -u)" != 0 ] || chown -R nobody . # as after su in a user's checkout
unset SUDO_UID
SLOTWIRE_BASE=$SLOTWIRE_CHECK_SINCE expect 'a given base' 1 "${defective[@]}"

SLOTWIRE_CHECK_SINCE=0000000000000000000000000000000000000000
rm -r scripts/{analysis,*.py} tests/table # mypy would take seconds for these
printf 'if true; then\n' > old/broken.sh
expect 'no history' 1 old/broken.sh
grep -q 'without the git history' output || { echo "FAIL: the missing history is not reported"; failed=1; }

printf 'Ok: %s\nFail: %s\n' $((1 - failed)) $failed
exit $failed
