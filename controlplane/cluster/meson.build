# From the bottom up, as in docs/internals/architecture.md. A layer sees the headers of those before it.
cluster_layers = {
  'nodes_conf': ['handover_record', 'nodes_conf_parse', 'nodes_conf_print', 'nodes_file', 'nodes_writer',
    'site_record', 'sync_record', 'voter_record'],
  'state': ['cluster_types', 'node_record'],
  'core': ['cluster_actions', 'cluster_build', 'cluster_death', 'cluster_detour', 'cluster_digest',
    'cluster_epoch', 'cluster_handovers', 'cluster_health', 'cluster_links',
    'cluster_nodes', 'cluster_pending', 'cluster_probe', 'cluster_quorum', 'cluster_reach', 'cluster_self', 'cluster_slots',
    'cluster_watch'],
  'sync': ['sync', 'sync_bus', 'sync_compare', 'sync_election', 'sync_lease', 'sync_members', 'sync_message', 'sync_mode', 'sync_ownership',
    'sync_propose', 'sync_quorum', 'sync_registers', 'sync_restart', 'sync_resume', 'sync_slots', 'sync_spread', 'sync_status',
    'sync_term', 'sync_transfer', 'sync_witness', 'lead_verdict'],
  'migration': ['absent_replicas', 'open_slots', 'slot_export', 'slot_handover', 'slot_handover_bus', 'slot_import',
    'slot_jobs'],
  'election': ['cluster_campaign', 'cluster_candidacy', 'cluster_concurrent', 'cluster_diverged', 'cluster_election',
    'cluster_manual', 'cluster_migration', 'cluster_domains', 'cluster_eligibility', 'cluster_vote', 'cluster_vouch'],
  'gossip': ['cluster_alert', 'cluster_claim', 'cluster_exchange', 'cluster_failure', 'cluster_forget', 'cluster_gossip',
    'cluster_handshake', 'cluster_members', 'cluster_ping', 'cluster_records', 'cluster_role', 'site_spread', 'voters_change'],
  'print': ['cluster_fingerprint', 'cluster_print', 'cluster_reply', 'cluster_save', 'voters_status'],
  'admin': ['cluster_admin', 'cluster_admin_jobs', 'cluster_admin_nodes', 'cluster_admin_slots', 'cluster_admin_sync',
    'cluster_admin_voters', 'sync_loss', 'voters_loss'],
  'step': ['cluster', 'cluster_flush', 'cluster_frame', 'cluster_map', 'cluster_validate'],
}

cluster_dep = common_dep
foreach layer, names : cluster_layers
  cluster_sources = []
  foreach name : names
    cluster_sources += layer / name + '.c'
  endforeach
  cluster_dep = declare_dependency(include_directories: layer, dependencies: cluster_dep,
    link_with: static_library('cluster_' + layer, cluster_sources, include_directories: layer,
      dependencies: cluster_dep))
endforeach

if cmocka.found()
  foreach name : ['nodes_conf', 'nodes_file', 'nodes_writer', 'sync_record']
    test('cluster/' + name,
      executable(name + '_test', 'nodes_conf' / name + '_test.c', link_with: test_folder_lib,
        dependencies: [cluster_dep, cmocka]),
      suite: name == 'nodes_writer' ? ['unit', 'race-tsan'] : 'unit')
  endforeach
endif

# States in a network in virtual time, for tests here and elsewhere.
cluster_test_lib = static_library('cluster_test', 'testing/cluster_test_net.c', 'testing/cluster_test_story.c',
  'testing/cluster_test_faults.c', 'testing/cluster_test_trace.c', 'testing/cluster_test_wire.c',
  dependencies: cluster_dep, build_by_default: false)

if cmocka.found()
  foreach path : ['admin/cluster_admin', 'admin/sync_operator', 'admin/voters',
                  'core/cluster_death', 'core/cluster_detour', 'core/cluster_probe',
                  'core/cluster_slots', 'election/cluster_election', 'election/cluster_manual',
                  'election/cluster_migration', 'election/cluster_trouble', 'election/cluster_vote',
                  'gossip/cluster_failure', 'gossip/cluster_join', 'migration/open_slots', 'migration/slot_handover',
                  'migration/slot_jobs', 'print/cluster_fingerprint', 'print/cluster_ports', 'step/cluster_input',
                  'sync/sync', 'sync/sync_mode', 'sync/sync_resume', 'sync/sync_slots', 'sync/sync_transfer',
                  'gossip/cluster_address', 'gossip/cluster_alert', 'gossip/cluster_records']
    test('cluster/' + fs.name(path),
      executable(fs.name(path) + '_test', path + '_test.c', link_with: cluster_test_lib,
        dependencies: [cluster_dep, cmocka]),
      suite: 'unit', timeout: 120)
  endforeach

  test('cluster/stock',
    executable('cluster_stock_test', 'step/cluster_stock_test.c', dependencies: [cluster_dep, test_program]),
    suite: 'interop', timeout: 300)
endif

if get_option('fuzz')
  foreach name : ['nodes_conf', 'sync_message', 'handover_record', 'node_record', 'cluster']
    fuzzers += executable(name + '_fuzz', 'testing' / name + '_fuzz.c', dependencies: [cluster_dep, libfuzzer])
  endforeach
  fuzzers += executable('incarnation_file_fuzz', 'testing/incarnation_file_fuzz.c', 'shell/incarnation_file.c',
    include_directories: 'shell', dependencies: [cluster_dep, libfuzzer])
endif
