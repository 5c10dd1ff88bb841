# shellcheck shell=bash disable=SC2154  # sourced after scripts/lib.sh
# Builds images with podman and without a registry. The caller has its own mount namespace, and sets "work" to a
# temporary directory, which gets podman's storage.

# The containers get no cgroups, and limits that any host allows.
configure_podman() {
  export CONTAINERS_STORAGE_CONF=$work/storage.conf CONTAINERS_CONF=$work/containers.conf
  printf '[storage]\ndriver="overlay"\ngraphroot="%s"\nrunroot="%s"\n' "$work/storage" "$work/run" > "$work/storage.conf"
  cat > "$work/containers.conf" << T
[containers]
cgroups="disabled"
default_ulimits=["nofile=4096:4096", "nproc=4096:4096"]
log_driver="k8s-file"
[network]
network_backend="netavark"
network_config_dir="$work/networks"
[engine]
runtime="crun"
cgroup_manager="cgroupfs"
events_logger="file"
lock_type="file"
tmp_dir="$work/tmp"
T
}

# import_base TREE: makes a root file system the image localhost/base. If TREE does not exist, debootstrap creates it.
import_base() {
  if [ ! -d "$1" ]; then
    rm -rf --one-file-system "$1.new"
    debootstrap --variant=minbase "$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)" "$1.new" "$(mirror)" \
      > "$work/debootstrap.log" 2>&1 || die "debootstrap failed: $(tail "$work/debootstrap.log")"
    mv "$1.new" "$1"
  fi
  tar -C "$1" --exclude='*.deb' -c . | podman import --quiet - localhost/base
}

# build_image SOURCE PACKAGE TAG: builds the Containerfile of a source tree on localhost/base.
build_image() {
  local context
  context=$(mktemp -d "$work/context.XXXXXX")
  mkdir "$context/"{build-package,configs}
  cp "$2" "$context/build-package/slotwire_current.deb"
  cp -r "$1/configs/container" "$context/configs"
  cp "$1"/{Containerfile,.dockerignore} "$context"
  podman build --pull=never --isolation chroot --network host --layers=false --build-arg BASE=localhost/base --tag "$3" \
    "$context" > "$work/build.log" 2>&1 || die "podman build failed: $(tail "$work/build.log")"
}

remove_work() {
  umount -l "$work/storage/overlay" 2> /dev/null || true
  rm -rf --one-file-system "$work"
}
