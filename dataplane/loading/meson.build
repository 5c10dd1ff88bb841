inc_loading = include_directories('.')

loading_lib = static_library('loading', 'aof_damage.c', 'aof_shortened.c', 'aof_stamps.c', 'aof_tail.c', 'boot_aof.c', 'boot_load.c', 'boot_restore.c', 'reload_aof.c',
  include_directories: inc_loading,
  dependencies: repl_replica_dep)

loading_dep = declare_dependency(
  include_directories: inc_loading,
  link_with: loading_lib,
  dependencies: repl_replica_dep)

node_tests += {'loading/boot_load': files('boot_load_test.c'), 'loading/boot_position': files('boot_position_test.c')}

if cmocka.found()
  test('loading/aof_tail',
    executable('loading_aof_tail_test', 'aof_tail_test.c', dependencies: [loading_dep, cmocka]),
    suite: 'unit')
endif
