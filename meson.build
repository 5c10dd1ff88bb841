# One library per folder, each with only the include paths that it may use:
#   main -> {dataplane, controlplane, drivers} -> common; the planes never include each other.
project('slotwire', 'c',
  version: '0.7.0-dev',
  license: 'BSD-3-Clause',
  meson_version: '>=1.0.0',
  default_options: ['warning_level=2', 'werror=true', 'buildtype=release',
                    'b_ndebug=false', 'b_staticpic=false', 'b_pie=false'])

cc = meson.get_compiler('c')
fs = import('fs')

required_release = {'gcc': 16, 'clang': 22}.get(cc.get_id(), 0)
compiler_release = cc.version().split('.')[0].to_int()
if required_release == 0 or compiler_release < required_release
  unsupported = '@0@ @1@ is not supported: slotwire requires GCC 16 or clang 22, or later.'.format(cc.get_id(), cc.version())
  if not get_option('any_compiler')
    error(unsupported + ' Select another compiler with CC in a new build directory, or try this one with -Dany_compiler=true.')
  endif
  warning(unsupported)
endif

# Debian 12's meson does not accept this standard as a value of c_std.
add_project_arguments('-std=gnu23', language: 'c')
# Since GCC 15, {0} clears only the first member of a union. The code expects it to clear the whole union.
add_project_arguments(cc.get_supported_arguments('-fzero-init-padding-bits=unions'), language: 'c')

# Each compiler release adds warnings, so they are errors only with the required releases, or with -Dstrict=true.
if compiler_release != required_release and not get_option('strict')
  add_project_arguments('-Wno-error', language: 'c')
endif

dpdk = dependency('libdpdk', method: 'pkg-config')
if dpdk.version().version_compare('<22.11') or dpdk.version().version_compare('>=25.12')
  unsupported = 'DPDK @0@ is not supported: slotwire requires DPDK 22.11 to 25.11.'.format(dpdk.version())
  if not get_option('any_dpdk')
    error(unsupported + ' Select another installation with PKG_CONFIG_PATH, or try this one with -Dany_dpdk=true.')
  endif
  warning(unsupported)
endif

arm64 = host_machine.cpu_family() == 'aarch64'
if not (arm64 or host_machine.cpu_family() == 'x86_64') or host_machine.endian() != 'little'
  error('slotwire supports x86-64 and little-endian arm64, not ' + host_machine.cpu_family())
endif
if arm64
  # The code was written and is mostly tested with signed chars.
  add_project_arguments('-fsigned-char', language: 'c')
endif

sanitize = get_option('b_sanitize') != 'none'
add_project_arguments('-D_GNU_SOURCE', '-Wconversion', '-Wno-sign-conversion', '-Wshadow',
                      '-Wstrict-prototypes', '-Wmissing-prototypes', '-Wno-unused-parameter',
                      '-fno-strict-aliasing',
                      # Scores and distances are those of Redis to the last bit: no fused multiply-add.
                      '-ffp-contract=off',
                      '-march=' + get_option('march'), language: 'c')
if get_option('march') == 'x86-64-v3'
  # Every processor of that level has it, though the level does not ask for it: common/keyhash.c.
  add_project_arguments('-mpclmul', language: 'c')
endif
if sanitize
  add_project_arguments('-fno-omit-frame-pointer', language: 'c')
  # Entries come from plain malloc then: the sanitizers do not see jemalloc's own calls.
  add_project_arguments('-DSW_SANITIZE=1', language: 'c')
endif
if cc.get_id() == 'gcc'
  # DPDK's inline headers trip these under LTO and -O3 without a fault of ours.
  add_project_arguments('-Wno-stringop-overflow', '-Wno-stringop-overread', '-Wno-array-bounds', language: 'c')
elif cc.get_id() == 'clang'
  # CHECK(!"text") is how the code aborts with a message.
  add_project_arguments('-Wno-string-conversion', language: 'c')
  # Enumerations also name numbers, such as offsets and sizes, which the code adds and multiplies.
  add_project_arguments('-Wno-enum-enum-conversion', '-Wno-enum-float-conversion', language: 'c')
endif

# The optimised build links the node and the benchmarks with LTO (ADR 6). If it has tests, its objects also contain
# machine code, so that the tests link without LTO. scripts/quickstart and scripts/test do not use LTO at all.
lto = get_option('lto') and cc.get_id() == 'gcc' and get_option('buildtype') == 'release' and not sanitize
with_tests = not get_option('tests').disabled()
lto_link_args = []
test_args = []
if lto
  add_project_arguments('-flto=auto', with_tests ? '-ffat-lto-objects' : [], language: 'c')
  # For clearing and copying structures GCC likes `rep stos` and `rep movs`, which take 12 ns to begin.
  string_args = ['-mstore-max=256', '-mmove-max=256', '-mmemset-strategy=vector_loop:512:noalign,libcall:-1:noalign',
                 '-mmemcpy-strategy=vector_loop:512:noalign,libcall:-1:noalign']
  lto_link_args = ['-flto=auto', '-O3'] + cc.get_supported_arguments(string_args)
  # The tests' own code compiles faster at -O2, the level at which scripts/test checks it for warnings.
  test_args = with_tests ? ['-fno-lto', '-O2'] : []
endif

# Lets tests lower the limits of time slices at run time (dataplane/exec/call/handler.h).
tiny_slices = with_tests and not lto
if tiny_slices
  add_project_arguments('-DSW_TINY_SLICES=1', language: 'c')
endif

# The whole-node simulator compiles the node again, with plain malloc() and with its seams (ADR 41).
nodesim = get_option('nodesim')
if nodesim
  add_project_arguments('-DSW_SANITIZE=1', '-DSW_TINY_SLICES=1', '-U_FORTIFY_SOURCE', '-fno-semantic-interposition',
                        '-fno-omit-frame-pointer', '-include', meson.current_source_dir() / 'tests/nodesim/seams.h', language: 'c')
  add_project_arguments('-DSW_TINY_THRESHOLDS=1', language: 'c')
  # Neither sanitizer uses its runtime library. The omitted checks would precede nearly every use of a pointer.
  add_project_arguments('-fsanitize=undefined', '-fno-sanitize=null,pointer-overflow,object-size',
                        '-fsanitize-undefined-trap-on-error', language: 'c')
  shadow_offset = '0x7fff0000' # see tests/nodesim/os/shadow.c
  if cc.get_id() == 'gcc'
    add_project_arguments('-fsanitize=kernel-address', '-fno-sanitize-recover=kernel-address',
                          '-fasan-shadow-offset=' + shadow_offset, '--param=asan-stack=0',
                          '--param=asan-instrumentation-with-call-threshold=100000', language: 'c')
  endif
endif

if cc.get_id() == 'clang'
  # Tests continue long strings in tables on the next line, and take suffixes of literals.
  test_args += ['-Wno-string-concatenation', '-Wno-string-plus-int']
endif

threads = dependency('threads')
urcu = dependency('liburcu-qsbr')
xxhash = dependency('libxxhash').partial_dependency(compile_args: true, includes: true)
cmocka = dependency('cmocka', required: get_option('tests'))
# Headers in the modules' testing/ directories. The node's own libraries do not see them.
test_helpers = declare_dependency(include_directories: include_directories(
  'common/bus/testing', 'common/testing', 'common/tls/testing', 'common/users/testing', 'controlplane/cluster/testing',
  'controlplane/replication/shell/testing', 'dataplane/bus/testing', 'dataplane/commands/keys/testing',
  'dataplane/keyspace/testing', 'dataplane/net/testing', 'dataplane/persistence/testing', 'dataplane/tcp/testing',
  'dataplane/types/testing', 'drivers/testing'))
# Several hundred programs are linked, many of them with DPDK.
quick_linker = cc.has_link_argument('-fuse-ld=mold') ? ['-fuse-ld=mold'] : []
if not lto
  add_project_link_arguments(quick_linker, language: 'c')
endif
test_program = declare_dependency(compile_args: test_args, link_args: test_args + quick_linker,
  dependencies: test_helpers)
if cmocka.found()
  cmocka = declare_dependency(dependencies: [cmocka, test_program])
endif
jemalloc = sanitize or nodesim ? declare_dependency() : dependency('jemalloc', version: '>=5.3')
# Each simulated process needs its own copy of OpenSSL.
crypto = dependency('libcrypto', static: nodesim)
ssl = dependency('libssl', static: nodesim)

# Headers only: libraries that touch mbufs and rings. System includes, so that -Wconversion is ours; without
# Debian's -march=corei7, which would undo ours.
dpdk_flags = ['-include', 'rte_config.h']
foreach flag : run_command(find_program('pkg-config'), '--cflags-only-I', 'libdpdk', check: true).stdout().split()
  dpdk_flags += '-isystem' + flag.substring(2)
endforeach
dpdk_headers = declare_dependency(compile_args: dpdk_flags)
dpdk_pch = meson.current_source_dir() / 'common/cpu/intrinsics.h'

# With -Dfuzz=true, all code gives coverage feedback, and the modules add their libFuzzer programs.
fuzzers = []
if get_option('fuzz')
  add_project_arguments('-fsanitize=fuzzer-no-link,address,undefined', '-fno-sanitize-recover=undefined', language: 'c')
  add_project_link_arguments('-fsanitize=address,undefined', language: 'c')
  libfuzzer = declare_dependency(link_args: '-fsanitize=fuzzer', dependencies: test_helpers)
endif

subdir('common')
subdir('dataplane')
subdir('drivers')
subdir('controlplane')
subdir('tools')
subdir('bench')
subdir('main')
subdir('configs')

# The test setups give every test the root of all Python imports (pyproject.toml).
python_env = environment()
python_env.prepend('PYTHONPATH', meson.project_source_root())
subdir(nodesim ? 'tests/nodesim' : 'tests')
subdir('tests/table')
