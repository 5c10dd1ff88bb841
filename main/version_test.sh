#!/usr/bin/env bash
# version_test.sh NODE VERSION: checks --version, and the commit that a clone, an archive and a plain copy report.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
fail() { echo "FAILED: $*"; exit 1; }

output=$("$1" --version)
[[ $output =~ ^"slotwire $2 (commit "[0-9a-f]{8}(-dirty)?")"$ ]] || fail "--version prints '$output'"

# expect DIRECTORY INITIALIZER
expect() {
  "$1/main/write_commit" "$1" "$work/commit.c"
  grep -qF "$2" "$work/commit.c" || fail "expected $2 for $1, got $(cat "$work/commit.c")"
}
command -v git > /dev/null || exit 0
clone=$work/clone
mkdir -p "$clone/main"
# In an archive, the placeholder has already been replaced.
sed "s/^hash='[^']*'/hash='\$Format:%H\$'/" "$here/write_commit" > "$clone/main/write_commit"
chmod +x "$clone/main/write_commit"
cp "$here/../.gitattributes" "$clone"
expect "$clone" '{"00000000", false}'

export GIT_CONFIG_GLOBAL=/dev/null
git -C "$clone" init -q
git -C "$clone" add .
git -C "$clone" -c user.name=test -c user.email=test@example.org commit -qm test
hash=$(git -C "$clone" rev-parse HEAD | cut -c1-8)
expect "$clone" "{\"$hash\", false}"
touch -d @1 "$work/commit.c"
expect "$clone" "{\"$hash\", false}"
[ "$(stat -c %Y "$work/commit.c")" = 1 ] || fail "an unchanged file was written again"

mkdir "$work/archive" "$clone/copy"
git -C "$clone" archive HEAD | tar -x -C "$work/archive"
expect "$work/archive" "{\"$hash\", false}"
cp -r "$clone/main" "$clone/copy"
expect "$clone/copy" '{"00000000", false}'
echo >> "$clone/.gitattributes"
expect "$clone" "{\"$hash\", true}"
