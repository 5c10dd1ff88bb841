# The cluster's control plane in virtual time: needs neither root nor DPDK.
sim_lib = static_library('sim', 'sim_check.c', 'sim_cluster.c', 'sim_cuts.c', 'sim_data.c', 'sim_disk.c',
  'sim_fault.c', 'sim_heap.c', 'sim_judge.c', 'sim_mutant.c', 'sim_net.c', 'sim_node.c',
  'sim_promises.c', 'sim_random.c', 'sim_scenario.c', 'sim_shell.c', 'sim_sync.c', 'sim_trace.c', 'sim_world.c',
  'stock_election.c', 'stock_frame.c', 'stock_node.c', 'stock_packet.c',
  dependencies: [cluster_dep, test_helpers])
sim = executable('sim', 'sim_main.c', link_with: sim_lib, dependencies: [cluster_dep, test_program])
sim_traffic = executable('sim-traffic', 'traffic_test.c', link_with: sim_lib, dependencies: [cluster_dep, test_program])
executable('cluster-sim-bench', '../../bench/cluster/sim/cluster_sim_bench.c', link_with: sim_lib,
  dependencies: cluster_dep)

test('sim/seeds', sim, args: ['--jobs', '2'], suite: 'sim', priority: 20, timeout: 900)
# Seeds that have found a defect.
epochs = ['--mode', 'epochs']
test('sim/takeover_after_gossip', sim, args: ['--seed', '712403772', '--seconds', '60'] + epochs, suite: 'sim')
test('sim/unsaved_takeover', sim, args: ['--seed', '27017223', '--seconds', '60'] + epochs, suite: 'sim')
test('sim/trimmed_record', sim, args: ['--seed', '27020343', '--seconds', '60'] + epochs, suite: 'sim')
test('sim/stalled_candidate', sim, args: ['--seed', '29030801', '--seconds', '60'] + epochs, suite: 'sim')
test('sim/tied_import', sim, args: ['--seed', '29030025', '--seconds', '60'] + epochs, suite: 'sim')
test('sim/followed_yield', sim, args: ['--seed', '346853834', '--seconds', '60'] + epochs, suite: 'sim')
test('sim/ignored_update', sim, args: ['--seed', '346855982', '--seconds', '60'] + epochs, suite: 'sim')
test('sim/hopeless_candidate', sim, args: ['--cuts', 'random', '--seed', '27011250'] + epochs, suite: 'sim')
test('sim/abandoned_attempt', sim, args: ['--cuts', 'random', '--seed', '28010949'] + epochs, suite: 'sim')
test('sim/rival_vouchers', sim, args: ['--cuts', 'random', '--seed', '27013894'] + epochs, suite: 'sim')
test('sim/unreachable_importer', sim, args: ['--cuts', 'random', '--seed', '608516538'] + epochs, suite: 'sim')
test('sim/unheard_rival', sim, args: ['--cuts', 'random', '--seed', '700000010'] + epochs, suite: 'sim')
test('sim/barred_relay', sim, args: ['--cuts', 'random', '--seed', '49', '--mode', 'auto'], suite: 'sim')
test('sim/unheard_release', sim, args: ['--cuts', 'random', '--seed', '101075', '--mode', 'auto'], suite: 'sim')
test('sim/restarted_sibling', sim, args: ['--cuts', 'random', '--seed', '301476', '--mode', 'auto'], suite: 'sim')
test('sim/move_without_term', sim, args: ['--seed', '501346', '--seconds', '60', '--mode', 'auto'], suite: 'sim')
test('sim/unheard_new_voter', sim, args: ['--seed', '600281', '--seconds', '60', '--mode', 'auto'], suite: 'sim')
test('sim/hopeless_open_vote', sim, args: ['--cuts', 'random', '--seed', '600995', '--mode', 'no'], suite: 'sim')
test('sim/hopeless_successor', sim, args: ['--cuts', 'random', '--seed', '601521', '--mode', 'auto'], suite: 'sim')
test('sim/seized_slot', sim, args: ['--cuts', 'random', '--seed', '100441', '--mode', 'auto'], suite: 'sim')
test('sim/scenarios', sim, args: ['--scenario', 'all'], suite: 'sim', timeout: 300)
test('sim/cuts', sim, args: ['--cuts', 'cases', '--every', '97'], suite: 'sim', timeout: 300)
test('sim/cuts_random', sim, args: ['--cuts', 'random', '--seeds', '60'], suite: 'sim', timeout: 300)
test('sim/cuts_all', sim, args: ['--cuts', 'cases', '--jobs', '2'], suite: 'sim', timeout: 3600)
test('sim/traffic', sim_traffic, suite: 'sim', timeout: 300)
test('sim/mutants', sim, args: ['--mutants'], suite: 'sim', timeout: 600)
test('sim/same', sim, args: ['--same'], suite: 'sim', timeout: 120)
