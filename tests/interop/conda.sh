# shellcheck shell=bash
# Sourced. Sets CURRENT_PYTHON to a Python with a current redis-py from conda-forge; Debian's is years older. The
# environment is reinstalled when the lock file changes. Treats a missing micromamba as tests/lib/with_peer does.
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
command -v micromamba > /dev/null || {
  echo "needs micromamba, for a current redis-py from conda-forge"
  [ -n "${SLOTWIRE_REQUIRE_PEERS:-}" ] || exit 77
  exit 1
}
conda=${SLOTWIRE_BUILD:-$here/../../build}/interop/conda
mkdir -p "$conda"
exec {filling}> "$conda/filling"
flock "$filling"
if ! cmp -s "$here/conda.lock" "$conda/installed.lock"; then
  rm -rf "$conda/python" "$conda/root"
  # micromamba registers its environments in the home directory, which may be read-only.
  home=$HOME
  [ -w "$home" ] || home=$conda
  HOME=$home timeout 300 micromamba create --yes --root-prefix "$conda/root" --prefix "$conda/python" \
    --file "$here/conda.lock" < /dev/null > "$conda/log" 2>&1 ||
    { tail -n 5 "$conda/log"; echo "cannot install the packages of $here/conda.lock from conda-forge"; exit 1; }
  rm -rf "$conda/root" # its cache
  cp "$here/conda.lock" "$conda/installed.lock"
fi
exec {filling}>&-
export CURRENT_PYTHON=$conda/python/bin/python
