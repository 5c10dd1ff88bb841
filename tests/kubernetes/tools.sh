# shellcheck shell=bash disable=SC2154  # sourced after scripts/lib.sh
# Provides the programs of Kubernetes in a directory. Nothing in it is installed on the host.

conda_packages=('kubernetes-'{server,node,client}'=1.34' 'kubernetes-helm=4' 'etcd=3' 'coredns=1')
# These are only unpacked, because their installation would enable services.
unpacked_packages=(containerd containernetworking-plugins)

# install_tools DIRECTORY: does nothing if the directory is up to date.
install_tools() {
  local tools=$1 wanted home=$HOME package
  wanted="${conda_packages[*]} ${unpacked_packages[*]} $(cksum < "$root/tests/kubernetes/pause.c")"
  [ "$(cat "$tools/installed" 2> /dev/null)" != "$wanted" ] || return 0
  rm -rf "$tools"
  mkdir -p "$tools/cache"
  # micromamba registers its environments in the home directory, which may be read-only.
  [ -w "$home" ] || home=$tools
  HOME=$home timeout 600 micromamba create --yes --root-prefix "$tools/cache" --prefix "$tools/conda" \
    --override-channels --channel conda-forge "${conda_packages[@]}" < /dev/null > "$tools/log" 2>&1 ||
    die "cannot install Kubernetes from conda-forge: $(tail -n 5 "$tools/log")"
  (cd "$tools/cache" && apt-get download -q "${unpacked_packages[@]}") > "$tools/log" 2>&1 ||
    die "cannot download ${unpacked_packages[*]}; try apt-get update: $(tail -n 5 "$tools/log")"
  for package in "$tools"/cache/*.deb; do dpkg-deb --extract "$package" "$tools/debian"; done
  gcc -Os -static -o "$tools/pause" "$root/tests/kubernetes/pause.c"
  rm -rf "$tools/cache"
  # The fixture runs them as an unprivileged user.
  chmod -R a+rX "$tools"
  echo "$wanted" > "$tools/installed"
}
