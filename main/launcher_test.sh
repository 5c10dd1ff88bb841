#!/usr/bin/env bash
# Tests the launcher of a package with stub executables that print which build was chosen.
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work/bin"
cp "$1" "$work/bin/slotwire"
for level in x86-64-v2 x86-64-v3; do
  mkdir -p "$work/lib/slotwire/$level"
  printf '#!/bin/sh\necho "%s $*"\nexit 3\n' $level > "$work/lib/slotwire/$level/slotwire"
  chmod 755 "$work/lib/slotwire/$level/slotwire"
done
failed=0

# expect CODE WANTED [VARIABLE=VALUE]: runs the launcher with arguments, one of which contains a space.
expect() {
  local code=0 output
  output=$(env "${@:3}" "$work/bin/slotwire" my.conf --save '1 2' 2>&1) || code=$?
  [ $code = "$1" ] && [[ $output == *"$2"* ]] || { echo "FAILED: ${*:3} exited with $code and printed: $output (wanted: $2)"; failed=1; }
}

best=x86-64-v3
for flag in avx avx2 bmi1 bmi2 f16c fma abm movbe pclmulqdq; do
  grep -qw -m 1 "^flags.* $flag" /proc/cpuinfo || best=x86-64-v2
done
expect 3 "$best my.conf --save 1 2"
expect 3 "x86-64-v2 my.conf --save 1 2" SLOTWIRE_CPU=x86-64-v2
expect 1 "must be x86-64-v3 or x86-64-v2, not 486" SLOTWIRE_CPU=486
rm -r "${work:?}/lib"
expect 1 "lib/slotwire/$best/slotwire cannot be started: No such file or directory"
exit $failed
