# Whole lcores in process, over the memory port or a made-up card: needs neither root nor a network.
if cmocka.found()
  test('node/nics',
    executable('nics_test', 'nics_test.c', 'node_fixture.c', link_with: drivers_test_lib, link_args: test_nic_link_args,
      dependencies: [lcore_dep, drivers_dep, dpdk_headers, dpdk_link_dep, cmocka]),
    env: drivers_test_env, suite: 'unit', is_parallel: false, priority: -10, timeout: 120)
  test('node/mixed',
    executable('mixed_test', 'mixed_test.c', 'node_fixture.c', link_with: drivers_test_lib,
      dependencies: [lcore_dep, drivers_dep, dpdk_headers, dpdk_link_dep, cmocka]),
    env: drivers_test_env, suite: 'unit', is_parallel: false, priority: -10, timeout: 120)
  test('node/hot',
    executable('hot_test', 'hot_test.c', 'node_fixture.c', link_with: drivers_test_lib,
      link_args: ['-Wl,--wrap=ks_shift_try,--wrap=ks_hot_idle,--wrap=clock_tsc_hz'],
      dependencies: [lcore_dep, drivers_dep, dpdk_headers, dpdk_link_dep, cmocka]),
    env: drivers_test_env, suite: 'unit', is_parallel: false, priority: -10, timeout: 120)
  test('node/lcores',
    executable('node_test', 'node_test.c', 'node_fixture.c', link_with: drivers_test_lib,
      dependencies: [lcore_dep, drivers_dep, dpdk_headers, dpdk_link_dep, cmocka]),
    env: drivers_test_env, suite: 'unit', is_parallel: false, priority: -10, timeout: 120)
endif
