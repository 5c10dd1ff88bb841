inc_replication_shell = include_directories('.')

replication_shell_lib = static_library('replication_shell',
  'discarded_file.c', 'dual_syncs.c', 'lag_probe.c', 'replication_history.c',
  'replicas_marker.c', 'replication_cluster.c', 'replication_failover.c', 'replication_lag.c',
  'replication_link.c', 'replication_primary.c', 'replication_replica.c', 'replication_shell.c', 'replication_yield.c',
  include_directories: inc_replication_shell,
  dependencies: [links_dep, replication_step_dep])

replication_shell_dep = declare_dependency(include_directories: inc_replication_shell,
  link_with: replication_shell_lib, dependencies: [links_dep, replication_step_dep])

if cmocka.found()
  foreach name : ['replicas_marker', 'replication_orders', 'replication_replica', 'replication_shell']
    test('replication/' + name,
      executable(name + '_test', name + '_test.c', link_with: test_folder_lib,
        dependencies: [replication_shell_dep, cmocka]),
      suite: 'unit', timeout: 120)
  endforeach
endif
