# Tests that span modules. Those that run in a lab are not here, but in the tables (tests.txt) that table/meson.build reads.
tests_env = environment()
tests_env.set('SLOTWIRE_BUILD', meson.project_build_root())

# A plain "meson test" runs only the tests that are safe on any machine. --gdb and --wrapper need the setup "all".
add_test_setup('default', is_default: true, timeout_multiplier: 3, env: python_env,
  exe_wrapper: [find_program('meson_default.py'), meson.project_build_root()])
add_test_setup('all', timeout_multiplier: 3, env: python_env)
test('meson_default', files('meson_default_test.py'), args: meson.project_build_root(), suite: 'unit', verbose: true,
  is_parallel: false, priority: -100)

# Preloaded into a node, this makes chosen allocations fail: lib/failing_allocator.py.
failing_allocator = shared_module('failing_allocator', 'lib/failing_allocator.c', name_prefix: '',
  c_args: ['-fno-builtin', '-O2'], # tail calls: a leak checker must see the dynamic linker as its own allocations' caller
  dependencies: threads, override_options: 'b_sanitize=none')

subdir('docs')
subdir('growth')
subdir('kubernetes')
subdir('node')
subdir('sim')
subdir('value_type')
test('sim/model', files('model/check.py'), suite: 'sim', timeout: 1200)

# Programs for the tests in the tables (their setting "builds").
vhost_bridge = executable('vhost_bridge', 'lab/nics/vhost_bridge.c', build_by_default: false,
  dependencies: [common_dep, drivers_dep, dpdk_headers, dpdk_link_dep, test_program])
odd_kernel = shared_module('odd_kernel', 'lab/service/odd_kernel.c', name_prefix: '', build_by_default: false,
  override_options: 'b_sanitize=none')

test('nemesis_checker', files('lab/nemesis/checker_test.py'), suite: 'unit')
test('nemesis_standby_checker', files('lab/nemesis/standby_checker_test.py'), suite: 'unit')
test('nemesis_standby_rewind_checker', files('lab/nemesis/standby_rewind_checker_test.py'), suite: 'unit')

test('conformance/effects', find_program('conformance/effects.py'), args: log_tool,
  suite: 'conformance', timeout: 600, depends: log_tool, priority: 10)
test('conformance/config_file', files('conformance/config_file.sh'), args: slotwire, suite: 'conformance',
  timeout: 120)

subdir('conformance')

# It builds the node for several processors, in folders of its own.
if is_variable('launcher')
  test('package/debian', files('package/debian.sh'), suite: 'package', timeout: 7200, depends: launcher,
    is_parallel: false)
  test('package/image', files('package/image.sh'), suite: 'package', timeout: 7200, is_parallel: false)
  test('package/service_vm', files('package/service_vm.sh'), suite: 'package', timeout: 7200, is_parallel: false)
  test('package/shared_vm', files('package/shared_vm.sh'), suite: 'package', timeout: 7200, is_parallel: false)
endif
# They share one build of the previous release. A node of 0.6.0 without redis-compatibility has level 7.0.
synchronous = 'redis-compatibility 7.4;sync-replication yes;min-sync-replicas 0;appendfsync always'
foreach shape, directives : {
  'packaged': '',
  'shards': 'redis-compatibility 7.4;aof-write-before-reply yes',
  'arbiter': synchronous,
  'sites': 'redis-compatibility 7.4',
  'standby': '',
}
  test('package/rolling_upgrade_' + shape, files('package/rolling_upgrade.sh'), args: [shape, directives], suite: 'package',
    env: tests_env, timeout: 1800, is_parallel: false, depends: slotwire)
endforeach

# Without hiredis, the disablers remove two tests, and interop/cluster_writes omits that client.
hiredis = dependency('hiredis', required: false)
hiredis_cluster = []
hiredis_client = disabler()
hiredis_failover = disabler()
if hiredis.found()
  hiredis_cluster = executable('hiredis_cluster', 'interop/hiredis_cluster.c', dependencies: hiredis)
  hiredis_client = executable('hiredis_client', 'interop/hiredis_client.c', dependencies: hiredis)
  hiredis_failover = executable('hiredis_failover', 'interop/hiredis_failover.c', dependencies: hiredis)
endif

if cmocka.found()
  subdir('race')
endif
# The model checker implements gcc's ThreadSanitizer hooks, which would conflict with a real sanitizer.
if cmocka.found() and cc.get_id() == 'gcc' and not sanitize
  subdir('ordering')
endif

# A short seeded run shows that each fuzzer still builds and starts.
# By default, libFuzzer reports a crash with status 77, which would count as a skipped test.
foreach fuzzer : fuzzers
  test('fuzz/' + fuzzer.name(), fuzzer, args: ['-seed=1', '-runs=200', '-error_exitcode=1'], suite: 'fuzz', timeout: 120)
endforeach
if get_option('fuzz')
  test('fuzz/node_built_by_clang', slotwire, args: '--version', suite: 'fuzz')
endif

# Checks of the source text, which need no build.
test('allocations', find_program('allocations.py'), suite: 'unit')
test('test_plan', find_program('plan_test.py'), suite: 'unit')
test('test_cases', find_program('lib/cases_test.py'), suite: 'unit')
test('layers', find_program('layers.py'), suite: 'unit')
test('release_version', find_program('release_version.py'), suite: 'unit')
test('missing_packages', find_program('missing_packages.sh'), suite: 'unit')
test('peer_by_path', find_program('peer_by_path.sh'), suite: 'unit')
test('package_documents', find_program('package/documents.py'), suite: 'unit')

test('symbols', files('symbols.py'), args: meson.project_build_root(), suite: 'unit', depends: slotwire, timeout: 120)
