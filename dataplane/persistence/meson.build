inc_persistence = include_directories('.')

persistence_lib = static_library('persistence',
  'aof.c', 'aof_detached.c', 'aof_files.c', 'aof_frame.c', 'aof_history.c', 'aof_label.c', 'aof_manifest.c', 'aof_notes.c', 'aof_orders.c', 'aof_rewrite.c', 'aof_switch.c',
  'aof_commit.c', 'aof_covers.c', 'aof_move.c', 'aof_payload.c', 'aof_repair.c', 'aof_resume.c', 'aof_sync.c', 'aof_syncer.c', 'aof_timestamp.c', 'aof_unread.c', 'aof_watch.c',
  'function_header.c', 'function_set.c', 'functions.c', 'load_place.c',
  'load_thread.c', 'persistence_worker.c', 'rdb_file.c', 'rdb_file_writer.c', 'rdb_load.c', 'rdb_record.c', 'rdb_save.c', 'snapshot.c', 'snapshot_value.c',
  'snapshot_walk.c', 'snapshot_write.c', 'slot_moves.c', 'saved_scripts.c', 'rdb_span.c',
  'rdb_commands.c', 'aof_kept.c', 'aof_leftovers.c', 'old_files.c',
  include_directories: inc_persistence,
  dependencies: repl_log_dep)

persistence_dep = declare_dependency(
  include_directories: inc_persistence,
  link_with: persistence_lib,
  dependencies: repl_log_dep)

if cmocka.found()
  foreach name : ['aof_frame', 'aof_manifest', 'aof_switch', 'function_header', 'functions']
    test('persistence/' + name,
      executable('persistence_' + name + '_test', name + '_test.c', dependencies: [persistence_dep, cmocka],
        link_args: name == 'aof_manifest' ? ['-Wl,--wrap=realloc'] : []),
      suite: 'unit', timeout: 120)
  endforeach
  # As redis-server 7.0.15 wrote them, with and without compression.
  rdb_dir = meson.current_source_dir() / 'testing/rdb_file_fuzz_seeds'
  rdb_files = [rdb_dir / 'all', rdb_dir / 'plain']
  test('persistence/rdb_load',
    executable('persistence_rdb_load_test', 'rdb_load_test.c', dependencies: [persistence_dep, cmocka]),
    args: rdb_files + rdb_seeds, suite: 'unit', timeout: 120)
  test('persistence/rdb_file_seeds',
    executable('persistence_rdb_file_replay', fuzz_replay, 'testing/rdb_file_fuzz.c', 'function_header.c',
      dependencies: [persistence_dep, test_program]),
    args: rdb_files, suite: 'unit')
endif
foreach name : ['aof', 'aof_start', 'load_threads', 'save', 'snapshot_race']
  node_race_tests += {'persistence/' + name: files(name + '_test.c')}
endforeach
foreach name : ['load', 'snapshot_memory']
  node_tests += {'persistence/' + name: files(name + '_test.c')}
endforeach

if get_option('fuzz')
  fuzzers += executable('persistence_rdb_file_fuzz', 'testing/rdb_file_fuzz.c',
    dependencies: [persistence_dep, libfuzzer])
endif
