#!/usr/bin/env bash
# image.sh DIRECTORY current|released: saves the image of this tree, or of the last release, as DIRECTORY/KIND.tar, with
# the tag localhost/slotwire:KIND. An archive is kept until one of its inputs changes.
#
# SLOTWIRE_PACKAGE or SLOTWIRE_BINARY replaces the package's build, SLOTWIRE_OLD_BINARY the release's build, and
# SLOTWIRE_BASE_TREE the run of debootstrap. For the release, DIRECTORY/released.yaml gets its example of a cluster.
# shellcheck source=scripts/lib.sh disable=SC2154
. "$(dirname "$0")/../../scripts/lib.sh"
# shellcheck source=tests/package/packages.sh
. "$root/tests/package/packages.sh"
# shellcheck source=tests/package/podman.sh
. "$root/tests/package/podman.sh"

[ "${SLOTWIRE_OWN_MOUNTS:-}" = 1 ] || SLOTWIRE_OWN_MOUNTS=1 exec unshare --mount --propagation private "$0" "$@"
images=$1 kind=$2
# The package is installed once and deleted, so compression would only take time.
export DPKG_DEB_COMPRESSOR_TYPE=none

# The node of the test build stands for the sources, because it changes with them.
current_inputs() {
  echo "${SLOTWIRE_PACKAGE:-} ${SLOTWIRE_BINARY:-}"
  cksum "${SLOTWIRE_PACKAGE:-$node_binary}" "$root"/{Containerfile,scripts/package} \
    "$root"/configs/{*.in,debian/*,container/slotwire-*}
}

released_inputs() {
  echo "$previous_release"
  [ -z "${SLOTWIRE_OLD_BINARY:-}" ] || cksum "$SLOTWIRE_OLD_BINARY"
}

# Each of these sets "source" to the source tree, and writes $work/slotwire.deb.
prepare_current() {
  source=$root
  current_package "$work/slotwire.deb"
}

prepare_released() {
  source=$release_source
  release_can_be_built || exit 77
  SLOTWIRE_OLD_PACKAGE='' previous_package "$work/slotwire.deb"
  cp "$source/configs/container/kubernetes-cluster.yaml" "$images/released.yaml"
}

inputs=$("${kind}_inputs")
[ "$(cat "$images/$kind.inputs" 2> /dev/null)" != "$inputs" ] || exit 0
mkdir -p "$images"
rm -f "$images/$kind".{inputs,tar}
work=$(mktemp -d /tmp/slotwire-image.XXXXXX)
trap remove_work EXIT
trap 'exit 130' INT TERM
"prepare_$kind"
configure_podman
import_base "${SLOTWIRE_BASE_TREE:-$images/base}"
build_image "$source" "$work/slotwire.deb" "localhost/slotwire:$kind"
podman save --quiet --output "$images/$kind.tar" "localhost/slotwire:$kind"
echo "$inputs" > "$images/$kind.inputs"
