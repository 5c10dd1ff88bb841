inc_repl_log = include_directories('.')

repl_log_needs = [common_dep, resp_dep, keyspace_dep, types_dep, session_dep]
repl_log_lib = static_library('repl_log',
  'barrier.c', 'barrier_hold.c', 'repl_bundle.c', 'repl_feed.c', 'repl_value.c', 'repl_log.c', 'repl_merge.c', 'repl_pending.c',
  'repl_spacing.c',
  include_directories: inc_repl_log,
  dependencies: repl_log_needs)

repl_log_dep = declare_dependency(
  include_directories: inc_repl_log,
  link_with: repl_log_lib,
  dependencies: repl_log_needs)

if cmocka.found()
  foreach name : ['barrier', 'barrier_hold', 'repl_spacing']
    test('log/' + name,
      executable('replication_' + name + '_test', name + '_test.c', dependencies: [repl_log_dep, cmocka]),
      suite: name == 'barrier' ? ['unit', 'race-tsan'] : 'unit', timeout: 120)
  endforeach
endif
