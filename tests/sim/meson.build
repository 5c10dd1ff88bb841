# The cluster's control plane in virtual time: needs neither root nor DPDK.
sim_lib = static_library('sim', 'sim_check.c', 'sim_cluster.c', 'sim_data.c', 'sim_disk.c',
  'sim_fault.c', 'sim_heap.c', 'sim_judge.c', 'sim_mutant.c', 'sim_net.c', 'sim_node.c',
  'sim_random.c', 'sim_scenario.c', 'sim_shell.c', 'sim_trace.c', 'sim_world.c',
  'sim_migration.c', 'sim_transfer.c',
  'sim_gate.c', 'sim_stream.c', 'sim_sync.c', 'sim_sync_check.c', 'sim_sync_fault.c', 'sim_sync_times.c',
  'sim_sync_operator.c', 'sim_sync_replace.c', 'sim_site.c', 'sim_site_check.c',
  'stock_election.c', 'stock_frame.c', 'stock_node.c', 'stock_packet.c',
  dependencies: [cluster_dep, test_helpers])
sim = executable('sim', 'sim_main.c', link_with: sim_lib, dependencies: [cluster_dep, test_helpers])
executable('cluster-sim-bench', '../../bench/cluster_sim_bench.c', link_with: sim_lib,
  dependencies: cluster_dep)

test('sim/seeds', sim, args: ['--jobs', '2'], suite: 'sim', priority: 20, timeout: 900)
test('sim/takeover_after_gossip', sim, args: ['--seed', '712403772', '--seconds', '60'], suite: 'sim')
test('sim/scenarios', sim, args: ['--scenario', 'all'], suite: 'sim', timeout: 300)
test('sim/mutants', sim, args: ['--mutants'], suite: 'sim', timeout: 600)
test('sim/same', sim, args: ['--same'], suite: 'sim', timeout: 120)
test('sim/migrations', sim, args: ['--migrations'], suite: 'sim', timeout: 600)
test('sim/migrations_double_crash', sim, args: ['--migrations', '--seed', '1224'], suite: 'sim')
test('sim/sync', sim, args: ['--sync'], suite: 'sim', timeout: 900)
test('sim/sync_takeover_after_demotion', sim, args: ['--sync', '--seed', '2046'], suite: 'sim')
test('sim/sync_defects', sim, args: ['--sync-defects'], suite: 'sim', timeout: 600)
test('sim/sync_times', sim, args: ['--sync-times'], suite: 'sim', timeout: 600)
test('sim/site', sim, args: ['--site'], suite: 'sim', timeout: 600)
test('sim/site_defects', sim, args: ['--site-defects'], suite: 'sim', timeout: 600)
test('sim/site_times', sim, args: ['--site-times'], suite: 'sim', timeout: 600)
