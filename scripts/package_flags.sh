# shellcheck shell=bash
# The compiler options of the package, which the benchmarks also use. Sourced after lib.sh.
# shellcheck disable=SC2034,SC2154  # lib.sh sets root, and the callers read package_options

# hardening_flags VARIABLE: prints the distribution's flags, without those that set the optimisation level. Control-flow
# protection is limited to branches, because the fibers do not switch a shadow stack.
hardening_flags() {
  uses_apt || return 0
  (cd "$root" && DEB_BUILD_MAINT_OPTIONS="hardening=+all optimize=-lto" DEB_CFLAGS_STRIP="-g -O2" dpkg-buildflags --get "$1") |
    sed -E 's/-fcf-protection(=full)?( |$)/-fcf-protection=branch /'
}

# package_options_set LEVEL: sets the array package_options to meson's options for this value of -march.
package_options_set() {
  package_options=("-Dmarch=$1" -Dwerror=false -Db_pie=true "-Dc_args=$(hardening_flags CFLAGS) $(hardening_flags CPPFLAGS)"
    "-Dc_link_args=$(hardening_flags LDFLAGS)")
}

# Prints the level of the build that the package's launcher selects on this machine (cpu_levels.h).
package_level() {
  local feature best=x86-64-v3 least=x86-64-v2 features=(avx2 bmi1 bmi2 fma movbe f16c abm)
  [ "$(uname -m)" = x86_64 ] || best=armv8.2-a+crypto least=armv8-a+crc features=(atomics asimdrdm aes pmull sha1 sha2)
  for feature in "${features[@]}"; do grep -qw "$feature" /proc/cpuinfo || best=$least; done
  echo "${SLOTWIRE_CPU:-$best}"
}
