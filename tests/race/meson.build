# A thread per lcore, in process: histories of real commands, checked. Without network or root.
race_sources = files('disturb.c', 'faulty.c', 'games.c', 'history.c', 'lane.c', 'model.c', 'rounds.c', 'scenarios.c',
  'scripted.c')
race_lib = static_library('race', race_sources,
  dependencies: [test_node_dep, xxhash],
  build_by_default: false)
race_dep = declare_dependency(link_with: race_lib, dependencies: test_node_dep)

test('race/history',
  executable('race_history_test', 'history_test.c', dependencies: [race_dep, cmocka]),
  suite: ['race', 'race-tsan'])

test('race/bus_ends',
  executable('race_bus_ends_test', 'bus_ends_test.c', dependencies: [bus_peers_dep, admin_dep, cluster_dep, cmocka]),
  suite: ['race', 'race-tsan'], timeout: 120)

replay_test = executable('race_replay_test', 'replay_test.c', dependencies: [race_dep, cmocka])
test('race/replay', replay_test,
  suite: ['race', 'race-tsan'], is_parallel: false, priority: -10, timeout: 300)

test('race/replay_16_lcores', replay_test, args: ['30', '16'],
  suite: ['race', 'race-tsan'], is_parallel: false, priority: -10, timeout: 300)

test('race/bundle',
  executable('race_bundle_test', 'bundle_test.c', dependencies: [race_dep, cmocka]),
  suite: ['race', 'race-tsan'], is_parallel: false, priority: -10, timeout: 300)

test('race/series',
  executable('race_series_test', 'series_test.c', dependencies: [race_dep, cmocka]),
  suite: ['race', 'race-tsan'], is_parallel: false, priority: -10, timeout: 120)

test('race/whole_claim',
  executable('race_whole_claim_test', 'whole_claim_test.c', dependencies: [race_dep, cmocka]),
  suite: ['race', 'race-tsan'])

flush_test = executable('race_flush_test', 'flush_test.c', dependencies: [race_dep, cmocka])
test('race/flush', flush_test, suite: 'race', is_parallel: false, priority: -10, timeout: 300)
test('race/flush_short', flush_test, args: ['60'], suite: 'race-tsan', is_parallel: false, priority: -10, timeout: 300)

linear_test = executable('race_linear_test', 'linear_test.c', dependencies: [race_dep, test_program])
test('race/linear', linear_test, suite: 'race', is_parallel: false, priority: -10, timeout: 900)
test('race/linear_short', linear_test, args: ['--operations', '2500'], suite: 'race-tsan',
  is_parallel: false, priority: -10, timeout: 900)

# Active defragmentation moves every block meanwhile.
test('race/linear_defrag', linear_test, args: ['--operations', '1000'], env: ['SLOTWIRE_DEFRAG_FORCE=1'],
  suite: ['race', 'race-tsan'], is_parallel: false, priority: -10, timeout: 900)
test('race/flush_defrag', flush_test, args: ['30'], env: ['SLOTWIRE_DEFRAG_FORCE=1'],
  suite: ['race', 'race-tsan'], is_parallel: false, priority: -10, timeout: 300)

# Nearly every command takes a claim and yields after each element.
if tiny_slices
  foreach name, run : {
    'replay_tiny_slices': [replay_test, ['300'], ['race', 'race-tsan']],
    'linear_tiny_slices': [linear_test, ['--operations', '3000'], 'race'],
    'linear_tiny_slices_short': [linear_test, ['--operations', '300'], 'race-tsan'],
  }
    test('race/' + name, run[0], args: run[1], env: ['SLOTWIRE_TINY_SLICES=1'], suite: run[2],
      is_parallel: false, priority: -10, timeout: 900)
  endforeach
endif
