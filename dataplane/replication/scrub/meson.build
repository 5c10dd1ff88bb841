inc_scrub = include_directories('.')

scrub_sources = files('scrub.c', 'scrub_digest.c', 'scrub_read.c', 'scrub_repair.c', 'scrub_round.c',
  'scrub_runner.c', 'scrub_task.c', 'scrub_wire.c')
scrub_lib = static_library('scrub', scrub_sources,
  include_directories: inc_scrub,
  dependencies: exec_dep)

scrub_dep = declare_dependency(
  include_directories: inc_scrub,
  link_with: scrub_lib,
  dependencies: exec_dep)

if cmocka.found()
  test('scrub/round', executable('scrub_round_test', 'scrub_round_test.c', 'scrub_round.c', dependencies: [common_dep, cmocka]),
    suite: 'unit')
endif

node_tests += {'scrub/repair': files('scrub_repair_test.c')}

scrub_fuzz_sources = files('testing/scrub_wire_fuzz.c', 'scrub_round.c', 'scrub_wire.c')
scrub_seeds = 'testing/scrub_wire_fuzz_seeds'
test('scrub/wire_seeds',
  executable('scrub_wire_replay', fuzz_replay, scrub_fuzz_sources, dependencies: [common_dep, test_program]),
  args: files(scrub_seeds / 'mark_hello_1', scrub_seeds / 'mark_keys', scrub_seeds / 'mark_slots', scrub_seeds / 'report_digest',
    scrub_seeds / 'report_names', scrub_seeds / 'report_states'), suite: 'unit')

if get_option('fuzz')
  fuzzers += executable('scrub_wire_fuzz', scrub_fuzz_sources, dependencies: [common_dep, libfuzzer])
endif
