inc_repl_primary = include_directories('.')

repl_primary_lib = static_library('repl_primary',
  'payload.c', 'payload_store.c', 'replica_limits.c', 'replica_link.c', 'replica_snapshot.c', 'replica_spool.c', 'replicas_worker.c', 'site_task.c', 'role.c', 'shard_ack.c',
  'spill.c', 'syncslots_mask.c', 'temp_file.c',
  include_directories: inc_repl_primary,
  dependencies: persistence_dep)

repl_primary_dep = declare_dependency(
  include_directories: inc_repl_primary,
  link_with: repl_primary_lib,
  dependencies: persistence_dep)

if cmocka.found()
  test('primary/payload',
    executable('payload_test', 'payload_test.c', dependencies: [repl_primary_dep, cmocka]),
    suite: 'unit', timeout: 120)
endif
foreach name : ['replica_limits', 'replica_link']
  node_tests += {'primary/' + name: files(name + '_test.c')}
endforeach
node_race_tests += {'primary/spill': files('spill_test.c')}
