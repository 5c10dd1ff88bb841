# A complete node without a network, and the tests of all modules that need one.
inc_testing = include_directories('.')
test_node_lib = static_library('test_node', 'test_log.c', 'test_node.c', 'test_race.c',
  include_directories: inc_testing,
  dependencies: [commands_dep, test_helpers],
  build_by_default: false)
test_node_dep = declare_dependency(
  include_directories: inc_testing,
  link_with: [test_node_lib, test_stream_lib],
  dependencies: [commands_dep, test_helpers])

log_tool = executable('log_tool', 'log_tool.c', dependencies: [test_node_dep, test_program])

# The same node with tiny time slices, for tests/race: nearly every command takes a claim and yields after each element.
tiny_slices_lib = static_library('tiny_slices', exec_sources, scripts_sources, scrub_sources, repl_replica_sources, import_sources, commands_sources, families_h,
  c_args: ['-DWORK_ELEMENTS_MAX=2', '-DWORK_ARGS_MAX=2', '-DWORK_CHANGES_MAX=2', '-DWORK_WHOLE_ARGS=4', '-DWORK_SLICE=1'],
  include_directories: [inc_exec, inc_scripts, inc_scrub, inc_repl_replica, inc_import, inc_commands],
  dependencies: [repl_primary_dep, sandbox_dep],
  build_by_default: false)
test_node_tiny_slices_lib = static_library('test_node_tiny_slices', 'test_log.c', 'test_node.c', families_h,
  include_directories: [inc_exec, inc_scripts, inc_scrub, inc_repl_replica, inc_import, inc_commands, inc_testing],
  dependencies: [repl_primary_dep, sandbox_dep, test_helpers],
  build_by_default: false)
test_node_tiny_slices_dep = declare_dependency(
  include_directories: [inc_exec, inc_repl_replica, inc_import, inc_commands, inc_testing],
  sources: families_h,
  link_with: [test_node_tiny_slices_lib, test_stream_lib, tiny_slices_lib],
  dependencies: [repl_primary_dep, sandbox_dep, test_helpers])

node_test_options = {
  'scripts/script_memory': ['-Wl,--wrap=free', '-Wl,--wrap=malloc', '-Wl,--wrap=realloc'],
  'exec/failed_allocation': ['-Wl,--wrap=malloc,--wrap=calloc,--wrap=realloc'],
  'scrub/repair': ['-Wl,--wrap=malloc,--wrap=calloc,--wrap=realloc'],
  'effects/propagate': ['-Wl,--wrap=malloc,--wrap=mallocx'],
  'gate/gate_limits': ['-Wl,--wrap=malloc,--wrap=calloc'],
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
endif

# The code under test is compiled into the fuzzer, so that it gets coverage instrumentation.
if get_option('fuzz')
  session_fuzz_flags = '-fsanitize=fuzzer,address,undefined'
  fuzzers += executable('session_fuzz', 'session_fuzz.c', 'test_node.c', files('../../common/testing/test_stream.c'),
    exec_sources, scripts_sources, scrub_sources, repl_replica_sources, import_sources, commands_sources, families_h, session_sources,
    c_args: session_fuzz_flags, link_args: session_fuzz_flags,
    include_directories: [inc_exec, inc_scripts, inc_scrub, inc_repl_replica, inc_import, inc_commands, inc_session],
    dependencies: [repl_primary_dep, sandbox_dep, test_helpers])
  fuzzers += executable('follower_fuzz', files('../replication/replica/testing/follower_fuzz.c', '../replication/replica/follower.c', '../replication/replica/follower_apply.c'),
    c_args: session_fuzz_flags, link_args: session_fuzz_flags,
    dependencies: test_node_dep)
endif
