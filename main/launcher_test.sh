#!/usr/bin/env bash
# Tests the launcher of a package with stub executables that print which build was chosen.
# usage: launcher_test.sh LAUNCHER CPU_FAMILY
set -euo pipefail
if [ "$2" = aarch64 ]; then
  low=armv8-a+crc high=armv8.2-a+crypto flags=(crc32 atomics asimdrdm aes pmull sha1 sha2)
else
  low=x86-64-v2 high=x86-64-v3 flags=(avx avx2 bmi1 bmi2 f16c fma abm movbe pclmulqdq)
fi
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work/bin"
cp "$1" "$work/bin/slotwire"
for level in $low $high; do
  mkdir -p "$work/lib/slotwire/$level"
  printf '#!/bin/sh\necho "%s $*"\nexit 3\n' "$level" > "$work/lib/slotwire/$level/slotwire"
  chmod 755 "$work/lib/slotwire/$level/slotwire"
done
failed=0

# expect CODE WANTED [VARIABLE=VALUE]: runs the launcher with arguments, one of which contains a space.
expect() {
  local code=0 output
  output=$(env "${@:3}" "$work/bin/slotwire" my.conf --save '1 2' 2>&1) || code=$?
  [ $code = "$1" ] && [[ $output == *"$2"* ]] || { echo "FAILED: ${*:3} exited with $code and printed: $output (wanted: $2)"; failed=1; }
}

best=$high
# An emulator shows the host's /proc/cpuinfo, and has every feature.
if [ "$2" = aarch64 ]; then features=$(grep -m 1 ^Features /proc/cpuinfo || echo "${flags[*]}"); else features=$(grep -m 1 ^flags /proc/cpuinfo); fi
for flag in "${flags[@]}"; do
  grep -qw "$flag" <<< "$features" || best=$low
done
expect 3 "$best my.conf --save 1 2"
expect 3 "$low my.conf --save 1 2" SLOTWIRE_CPU=$low
expect 1 "must be $high or $low, not 486" SLOTWIRE_CPU=486
rm -r "${work:?}/lib"
expect 1 "lib/slotwire/$best/slotwire cannot be started: No such file or directory"
exit $failed
