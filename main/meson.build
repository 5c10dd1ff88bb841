subdir('cluster_tool')

commit_source = custom_target('commit', output: 'commit.c', build_always_stale: true,
  command: [find_program('write_commit'), meson.project_source_root(), '@OUTPUT@'])
libelf = dependency('libelf')
slotwire_deps = [common_dep, autoconf_dep, net_dep, tcp_dep, guard_dep, resp_dep, keyspace_dep, types_dep, session_dep,
  commands_dep, loading_dep, psync_dep, lcore_dep, drivers_dep, admin_dep, cluster_tool_dep, dpdk_headers, dpdk_link_dep, libelf]
slotwire_sources = [commit_source] + files('main.c', 'cgroup_limits.c', 'cluster_host.c', 'standby_host.c', 'cpu_claims.c', 'crash_report.c', 'doctor.c', 'lockout.c', 'orphan_file.c', 'machine.c', 'machine_addresses.c', 'machine_announce.c', 'machine_bond.c', 'machine_capture.c', 'machine_info.c', 'machine_kernel.c', 'process.c', 'replication_host.c',
  'autoconf_report.c', 'guard_reopen.c', 'machine_autoconf.c', 'machine_shared.c',
  'reset_guard.c', 'resources.c', 'resync_progress.c', 'http_routes.c', 'http_metrics.c', 'http_status_page.c', 'stack_symbols.c', 'start_guard.c', 'supervisor.c', 'usage.c')
slotwire = executable('slotwire', slotwire_sources, dependencies: slotwire_deps, link_args: lto_link_args, install: true)
# The same node with the mock NIC, for tests.
slotwire_mock = executable('slotwire-mock', mock_nic_sources, objects: slotwire.extract_all_objects(recursive: false),
  dependencies: [slotwire_deps, test_program], link_args: mock_nic_link_args, build_by_default: false)

if cmocka.found()
  test('main/process',
    executable('process_test', 'process_test.c', 'process.c', dependencies: [common_dep, cmocka]),
    suite: 'unit')
  test('main/orphan_file',
    executable('orphan_file_test', 'orphan_file_test.c', 'orphan_file.c', dependencies: [tcp_dep, cmocka]),
    suite: 'unit')
  test('main/crash_report',
    executable('crash_report_test', 'crash_report_test.c', 'crash_report.c', 'stack_symbols.c',
      dependencies: [common_dep, libelf, cmocka], link_with: test_folder_lib),
    suite: 'unit')
  test('main/resources',
    executable('resources_test', 'resources_test.c', 'cgroup_limits.c', 'cpu_claims.c', dependencies: cmocka),
    suite: 'unit')
  test('main/resync_progress',
    executable('resync_progress_test', 'resync_progress_test.c', 'resync_progress.c',
      dependencies: [common_dep, cmocka], link_with: test_folder_lib),
    suite: 'unit')
  test('main/log_output', find_program('log_output_test.py'), args: slotwire, suite: 'unit', timeout: 300)
  test('main/start_guard',
    executable('start_guard_test', 'start_guard_test.c', 'start_guard.c',
      dependencies: [common_dep, cmocka]),
    suite: 'unit')
  test('main/supervisor',
    executable('supervisor_test', 'supervisor_test.c', 'supervisor.c', dependencies: [common_dep, cmocka]),
    suite: 'unit')
  test('main/tool_constants', find_program('tool_constants_test.py'), suite: 'unit')
  test('main/supervised', find_program('supervised_test.py'), args: slotwire, suite: 'unit')
  test('main/watchdog', find_program('watchdog_test.py'), args: slotwire, suite: 'unit', timeout: 300)
  test('main/restore', find_program('restore_test.py'), args: slotwire, suite: 'unit', timeout: 300)
  fake_doctor = executable('fake_doctor', 'testing/fake_doctor.c', 'doctor.c',
    dependencies: [drivers_dep, admin_dep, test_program])
  test('main/doctor', find_program('doctor_test.py'), args: fake_doctor, suite: 'unit')
  test('main/doctor_vm', find_program('doctor_vm_test.sh'), args: slotwire, suite: 'vm', is_parallel: false)
  test('main/refusals', find_program('refusals_test.sh'), args: slotwire, suite: 'unit', timeout: 120)
  test('main/version', find_program('version_test.sh'), args: [slotwire, meson.project_version()], suite: 'unit')
  test('main/unprivileged', find_program('unprivileged_test.sh'), args: slotwire, suite: 'lab', timeout: 300)
  test('main/unprivileged_vm', find_program('unprivileged_vm_test.sh'), args: slotwire, suite: 'vm', is_parallel: false)
  test('main/lockout', find_program('lockout_test.sh'), args: slotwire, suite: 'unit')
endif

# What scripts/package puts in front of nodes for several processors; the words for these are gcc's.
if cc.get_id() == 'gcc'
  launcher = executable('launcher', 'launcher.c', c_args: [arm64 ? '-march=armv8-a' : '-march=x86-64', '-fno-lto'],
    include_directories: inc_common, build_by_default: false)
  test('main/launcher', find_program('launcher_test.sh'), args: [launcher, host_machine.cpu_family()], suite: 'unit')
endif
