#!/usr/bin/env bash
# On a distribution without apt, need_packages finds installed software by its content, names what is missing, and
# installs nothing.
# shellcheck source=scripts/lib.sh disable=SC2154,SC2317
. "$(dirname "$0")/../scripts/lib.sh"

present=()
for package in "${build_packages[@]}" "${run_packages[@]}"; do
  if package_present "$package"; then present+=("$package"); fi
done
[[ " ${present[*]} " == *" libdpdk-dev "* ]] || die "DPDK was not found, although the build uses it"

uses_apt() { false; }
install_packages() { echo "called apt"; }
exec_as_root() { echo "asked for root"; }

need_packages "${present[@]}"

output=$(need_packages meson libabsent-dev python3-absent-module absent-tool 2>&1) && die "no failure: $output"
for line in 'library libabsent .*libabsent-dev' 'Python module absent_module ' 'program absent-tool '; do
  grep -q "$line" <<< "$output" || die "'$line' is not in the output: $output"
done
! grep -E 'meson|called apt|asked for root' <<< "$output" || die "unexpected lines in the output"
