inc_cluster_shell = include_directories('.')

cluster_shell_lib = static_library('cluster_shell', 'cluster_handover.c', 'cluster_view_ack.c',
  'cluster_settings.c', 'cluster_shell.c', 'cluster_shell_shutdown.c', 'cluster_step_down.c',
  'cluster_yield.c', 'migration_shell.c', 'replica_query.c', 'cluster_shell_state.c',
  'incarnation.c', 'incarnation_file.c', 'reply_cache.c', 'role_reply.c', 'sync_shell.c',
  include_directories: inc_cluster_shell,
  dependencies: standby_dep)

cluster_shell_dep = declare_dependency(include_directories: inc_cluster_shell, link_with: cluster_shell_lib,
  dependencies: standby_dep)

if cmocka.found()
  foreach name : ['cluster_settings', 'cluster_view_ack', 'cluster_yield', 'replica_query']
    test('cluster/' + name,
      executable(name + '_test', name + '_test.c', dependencies: [cluster_shell_dep, cmocka]),
      suite: 'unit')
  endforeach
  test('cluster/role_reply',
    executable('role_reply_test', 'role_reply_test.c', link_with: test_folder_lib,
      dependencies: [cluster_shell_dep, cmocka]),
    suite: 'unit', timeout: 120)
  test('cluster/reply_cache',
    executable('reply_cache_test', 'reply_cache_test.c', link_with: test_folder_lib,
      dependencies: [cluster_shell_dep, cmocka]),
    suite: ['unit', 'race-tsan'], timeout: 120)
  test('cluster/incarnation',
    executable('incarnation_test', 'incarnation_test.c', link_with: test_folder_lib,
      dependencies: [cluster_shell_dep, cmocka]),
    suite: 'unit', timeout: 120)
endif
