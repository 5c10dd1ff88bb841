inc_cluster_tool = include_directories('.')

cluster_tool_lib = static_library('cluster_tool',
  'cluster_tool.c', 'restore_limits.c', 'slot_plan.c', 'tool_client.c', 'tool_migrate.c', 'tool_options.c', 'tool_plan.c',
  'tool_survey.c', 'tool_terminal.c', 'create_plan.c', 'tool_check.c', 'tool_create.c', 'tool_join.c',
  'link_survey.c',
  'tool_diagnose.c', 'tool_drain.c', 'tool_inspect.c', 'tool_site.c', 'site_client.c', 'site_verify.c', 'tool_switchover.c',
  'backup_files.c', 'tool_backup.c', 'tool_restore.c', 'tool_cutover.c', 'standby_search.c', 'recovery_advice.c',
  'restore_layout.c', 'slot_advice.c', 'tool_reconcile.c', 'reconcile_roster.c', 'reconcile_observe.c',
  'reconcile_plan.c', 'reconcile_forecast.c', 'reconcile_steps.c', 'reconcile_fitness.c', 'node_fitness.c',
  'tool_fitness.c', 'reconcile_voters.c', 'shard_mode.c',
  dependencies: [common_dep, repl_primary_dep, ssl, crypto, dependency('hiredis', include_type: 'system')])

cluster_tool_dep = declare_dependency(include_directories: inc_cluster_tool, link_with: cluster_tool_lib,
  dependencies: common_dep)

if cmocka.found()
  foreach name : ['create_plan', 'node_fitness', 'reconcile_plan', 'slot_plan']
    test('cluster_tool/' + name,
      executable(name + '_test', name + '_test.c', dependencies: [cluster_tool_dep, cmocka]),
      suite: 'unit', timeout: 120)
  endforeach
  test('cluster_tool/restore_limits',
    executable('restore_limits_test', 'restore_limits_test.c', link_with: ks_test_lib,
      include_directories: '../../dataplane/keyspace/testing', dependencies: [cluster_tool_dep, repl_primary_dep, cmocka]),
    suite: 'unit', timeout: 120)
endif

test('cluster_tool/node_list_seeds',
  executable('node_list_replay', fuzz_replay, 'testing/node_list_fuzz.c', dependencies: [cluster_tool_dep, test_program]),
  args: files('testing/node_list_fuzz_seeds/three_nodes'), suite: 'unit')

test('cluster_tool/manifest_seeds',
  executable('manifest_replay', fuzz_replay, 'testing/manifest_fuzz.c',
    dependencies: [cluster_tool_dep, persistence_dep, test_program]),
  args: files('testing/manifest_fuzz_seeds/two_files'), suite: 'unit')

if get_option('fuzz')
  fuzzers += executable('manifest_fuzz', 'testing/manifest_fuzz.c', dependencies: [cluster_tool_dep, persistence_dep, libfuzzer])
  fuzzers += executable('node_list_fuzz', 'testing/node_list_fuzz.c', dependencies: [cluster_tool_dep, libfuzzer])
endif
