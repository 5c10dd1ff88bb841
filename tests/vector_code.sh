#!/usr/bin/env bash
# Fails if gcc expands a vector operation to scalar code for any CPU level of scripts/package. A build for the
# developer's own CPU hides that, and the results stay correct, so no other test notices it.
#
# usage: tests/vector_code.sh [FILE...]    Default: the files that declare a vector type or use one of common/cpu.
# shellcheck source=scripts/lib.sh disable=SC2154
. "$(dirname "$0")/../scripts/lib.sh"
cd "$root" || exit

# The cross compiler of Debian 12 does not implement C23, so an x86-64 machine uses conda-forge's.
if [ "$(uname -m)" = aarch64 ]; then
  declare -A compiler=([amd64]=x86_64-linux-gnu-gcc [arm64]=gcc)
  need_packages libc6-dev libxxhash-dev gcc-x86-64-linux-gnu libc6-dev-amd64-cross
  cross_headers=/usr/x86_64-linux-gnu/include
else
  declare -A compiler=([amd64]=gcc)
  need_packages libc6-dev libxxhash-dev libc6-dev-arm64-cross
  cross_headers=/usr/aarch64-linux-gnu/include
  status=0
  cross=$(tests/lib/with_peer gcc-arm64-15 sh -c 'command -v aarch64-linux-gnu-gcc') || status=$?
  case $status in
    0) compiler[arm64]=$cross ;;
    77) say "skipped: arm64, which $cross" ;;
    *) die "$cross" ;;
  esac
fi

sources=(common controlplane dataplane drivers main)
mapfile -t includes < <(find "${sources[@]}" -type d -printf '-iquote%p\n')
files=("$@")
if [ $# = 0 ]; then
  types='vector_size|\b(byte_block|vec128|(byte|u16|u32|u64)_vector)\b'
  mapfile -t files < <(grep -rlE --include='*.[ch]' --exclude='*_test.c' "$types" "${sources[@]}")
  [ ${#files[@]} != 0 ] || die "found no vector code"
fi

# compile ARCHITECTURE LEVEL [OPTION...]: compiles standard input. The warning needs code generation.
compile() {
  local options=("-march=$2" "${@:3}")
  [ "$2" != x86-64-v3 ] || options+=(-mpclmul) # as in meson.build
  [ "${compiler[$1]}" = gcc ] || options+=(-isystem "$cross_headers")
  CCACHE_DISABLE=1 "${compiler[$1]}" -std=gnu23 -D_GNU_SOURCE -Og "${options[@]}" "${includes[@]}" \
    -idirafter /usr/include -Werror=vector-operation-performance -S -o /dev/null -x c -
}

too_wide='typedef signed char wide __attribute__((vector_size(64))); void f(wide *v) { v[0] = v[1] == v[2]; }'
status=0
for architecture in "${!compiler[@]}"; do
  levels=$(sed -n "s/^ *$architecture) levels=(\([^)]*\)).*/\1/p" scripts/package)
  [ -n "$levels" ] || die "found no CPU levels for $architecture in scripts/package"
  for level in $levels; do
    [[ $(compile "$architecture" "$level" <<< "$too_wide" 2>&1) == *-Werror=vector-operation-performance\]* ]] ||
      die "${compiler[$architecture]} does not report a vector that is too wide for $level"
    headers='' result='ok  '
    for file in "${files[@]}"; do
      if [[ $file == *.h ]]; then
        headers+="#include \"$file\""$'\n'
      else
        compile "$architecture" "$level" <<< "#include \"$file\"" || result=FAIL
      fi
    done
    compile "$architecture" "$level" -fkeep-inline-functions <<< "$headers" || result=FAIL
    say "$result $level: ${#files[@]} files"
    [ "$result" != FAIL ] || status=1
  done
done
exit $status
