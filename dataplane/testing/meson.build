# A complete node without a network, and the tests of all modules that need one.
inc_testing = include_directories('.')
test_node_lib = static_library('test_node', 'random_command.c', 'test_log.c', 'test_node.c', 'test_race.c',
  include_directories: inc_testing,
  dependencies: [commands_dep, test_helpers],
  build_by_default: false)
test_node_dep = declare_dependency(
  include_directories: inc_testing,
  link_with: [test_node_lib, test_stream_lib],
  dependencies: [commands_dep, test_helpers])

log_tool = executable('log_tool', 'log_tool.c', dependencies: [test_node_dep, test_program])

racing_lcore = ['-Wl,--wrap=clock_wall_ms,--wrap=ks_find,--wrap=ks_find_open']
node_test_options = {
  'admit/after_wait': ['-Wl,--wrap=repl_feed_holds'],
  'commands/replayer': ['-Wl,--wrap=malloc', '-Wl,--wrap=calloc', '-Wl,--wrap=aligned_alloc'],
  'scripts/script_memory': ['-Wl,--wrap=free', '-Wl,--wrap=malloc', '-Wl,--wrap=realloc'],
  'exec/failed_allocation': ['-Wl,--wrap=malloc,--wrap=calloc,--wrap=realloc'],
  'scrub/repair': ['-Wl,--wrap=malloc,--wrap=calloc,--wrap=realloc'],
  'effects/propagate': ['-Wl,--wrap=malloc,--wrap=mallocx'],
  'replica/follower_errors': ['-Wl,--wrap=malloc,--wrap=mallocx'],
  'persistence/aof': ['-Wl,--wrap=fsync', '-Wl,--wrap=writev'],
  'gate/gate_limits': ['-Wl,--wrap=malloc,--wrap=calloc'],
  'dispatch/hot_read': ['-Wl,--wrap=mover_wants,--wrap=mover_move'],
  'effects/expiry_order': racing_lcore,
  'effects/replay_random': racing_lcore,
  'sessions/client_attrs': ['-Wl,--wrap=malloc'],
}
if cmocka.found()
  foreach suites, tests : {'unit': node_tests, 'unit race-tsan': node_race_tests}
    foreach name, source : tests
      program = executable(name.underscorify() + '_test', source,
        link_args: node_test_options.get(name, []), dependencies: [test_node_dep, export_dep, loading_dep, cmocka])
      if name in ['persistence/snapshot_race', 'scripts/script_race', 'scripts/script_undo']
        # Too slow for ThreadSanitizer, which checks moves in race/linear_defrag.
        test(name + '_defrag', program, env: ['SLOTWIRE_DEFRAG_FORCE=1'], timeout: 180, suite: 'unit')
      endif
      test(name, program,
        args: name == 'persistence/load' ? [rdb_files[0]] : [],
        timeout: 180, # threads that share few cores
        suite: suites.split())
    endforeach
  endforeach
  test('psync/clock',
    executable('psync_clock_test', '../standby/psync/psync_clock_test.c', dependencies: [test_node_dep, psync_dep, cmocka]),
    suite: 'unit')
endif

psync_fuzz = '../standby/psync/testing/psync_fuzz'
test('psync/seeds',
  executable('psync_replay', fuzz_replay, psync_fuzz + '.c', dependencies: [test_node_dep, psync_dep, test_program]),
  args: files(psync_fuzz + '_seeds/copy', psync_fuzz + '_seeds/resume'), suite: 'unit')

if get_option('fuzz')
  fuzzers += executable('psync_fuzz', psync_fuzz + '.c', dependencies: [test_node_dep, psync_dep, libfuzzer])
  fuzzers += executable('session_fuzz', 'session_fuzz.c', dependencies: [test_node_dep, libfuzzer])
  fuzzers += executable('follower_fuzz', '../replication/replica/testing/follower_fuzz.c',
    dependencies: [test_node_dep, libfuzzer])
endif

feed_fuzz = '../standby/feed/testing/feed_fuzz'
test('feed/seeds', executable('feed_replay', fuzz_replay, feed_fuzz + '.c', dependencies: [test_node_dep, test_program]),
  args: files(feed_fuzz + '_seeds/records', feed_fuzz + '_seeds/source', feed_fuzz + '_seeds/standby'), suite: 'unit')
if get_option('fuzz')
  fuzzers += executable('feed_fuzz', feed_fuzz + '.c', dependencies: [test_node_dep, libfuzzer])
endif
