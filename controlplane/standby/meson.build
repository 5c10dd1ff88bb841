inc_standby = include_directories('.')

standby_lib = static_library('standby', 'site_addresses.c', 'site_plan.c', 'site_proof.c', 'site_query.c', 'site_remote.c',
  'site_rules.c', 'standby.c', 'standby_command.c', 'standby_copies.c', 'standby_feeds.c', 'standby_guard.c',
  'standby_history.c', 'standby_poll.c', 'standby_status.c',
  include_directories: inc_standby, dependencies: replication_shell_dep)

standby_dep = declare_dependency(include_directories: inc_standby, link_with: standby_lib,
  dependencies: replication_shell_dep)

if cmocka.found()
  test('standby/site_rules', executable('site_rules_test', 'site_rules_test.c', dependencies: [standby_dep, cmocka]),
    suite: 'unit')
  test('standby/site_proof', executable('site_proof_test', 'site_proof_test.c', dependencies: [standby_dep, cmocka]),
    suite: 'unit')
  test('standby/guard', executable('standby_guard_test', 'standby_guard_test.c', dependencies: [standby_dep, cmocka]),
    suite: 'unit')
endif

test('standby/site_remote_seeds',
  executable('site_remote_replay', fuzz_replay, 'testing/site_remote_fuzz.c', dependencies: [standby_dep, test_program]),
  args: files('testing/site_remote_fuzz_seeds/active'), suite: 'unit')

if get_option('fuzz')
  fuzzers += executable('site_remote_fuzz', 'testing/site_remote_fuzz.c', dependencies: [standby_dep, libfuzzer])
endif
