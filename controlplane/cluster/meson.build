inc_cluster = include_directories('.')

cluster_sources = files(
  'cluster.c', 'cluster_actions.c', 'cluster_admin.c', 'cluster_admin_nodes.c',
  'cluster_admin_slots.c', 'cluster_build.c', 'cluster_claim.c', 'cluster_concurrent.c', 'cluster_config.c', 'cluster_death.c',
  'cluster_diverged.c', 'cluster_election.c', 'cluster_epoch.c', 'cluster_failure.c', 'cluster_forget.c',
  'cluster_fingerprint.c', 'cluster_frame.c', 'cluster_gossip.c', 'cluster_handshake.c', 'cluster_health.c',
  'cluster_links.c', 'cluster_manual.c', 'cluster_map.c', 'cluster_migration.c', 'cluster_nodes.c',
  'cluster_ping.c', 'cluster_print.c', 'cluster_probe.c',
  'cluster_reply.c', 'cluster_save.c', 'cluster_self.c',
  'cluster_slots.c', 'cluster_validate.c', 'cluster_vote.c', 'cluster_admin_jobs.c',
  'cluster_admin_sync.c',
  'handover_record.c', 'slot_export.c', 'slot_handover.c', 'slot_handover_bus.c', 'slot_import.c',
  'slot_jobs.c', 'open_slots.c', 'absent_replicas.c', 'sync_slots.c',
  'sync_loss.c', 'sync_ownership.c', 'sync_restart.c',
  'sync.c', 'sync_bus.c', 'sync_election.c', 'sync_lease.c', 'sync_members.c', 'sync_propose.c',
  'sync_quorum.c', 'sync_registers.c', 'sync_spread.c', 'sync_status.c', 'sync_term.c', 'sync_witness.c',
  'nodes_conf_parse.c', 'nodes_conf_print.c', 'sync_message.c', 'sync_record.c', 'nodes_file.c', 'nodes_writer.c')

cluster_lib = static_library('cluster', cluster_sources,
  include_directories: inc_cluster,
  dependencies: common_dep)

cluster_dep = declare_dependency(include_directories: inc_cluster, link_with: cluster_lib,
  dependencies: common_dep)

if cmocka.found()
  foreach name : ['nodes_conf', 'nodes_file', 'nodes_writer', 'sync_record']
    test('cluster/' + name,
      executable(name + '_test', name + '_test.c', link_with: test_folder_lib,
        dependencies: [cluster_dep, cmocka]),
      suite: name == 'nodes_writer' ? ['unit', 'race-tsan'] : 'unit')
  endforeach
endif

# States in a network in virtual time, for tests here and elsewhere.
cluster_test_lib = static_library('cluster_test', 'testing/cluster_test_net.c', 'testing/cluster_test_story.c',
  'testing/cluster_test_trace.c', 'testing/cluster_test_wire.c',
  include_directories: inc_cluster, dependencies: common_dep, build_by_default: false)

if cmocka.found()
  foreach name : ['cluster_join', 'cluster_death', 'cluster_failure', 'cluster_slots', 'cluster_admin',
                  'cluster_input', 'cluster_election', 'cluster_trouble', 'cluster_vote',
                  'cluster_manual', 'cluster_migration', 'cluster_ports', 'slot_jobs', 'cluster_probe',
                  'cluster_fingerprint', 'slot_handover', 'sync_slots', 'open_slots', 'sync', 'sync_operator']
    test('cluster/' + name,
      executable(name + '_test', name + '_test.c', link_with: cluster_test_lib,
        dependencies: [cluster_dep, cmocka]),
      suite: 'unit', timeout: 120)
  endforeach

  test('cluster/stock',
    executable('cluster_stock_test', 'cluster_stock_test.c', dependencies: cluster_dep),
    suite: 'interop', timeout: 300)
endif

if get_option('fuzz')
  foreach name : ['nodes_conf', 'sync_message', 'handover_record', 'cluster']
    fuzzers += executable(name + '_fuzz', 'testing' / name + '_fuzz.c', dependencies: [cluster_dep, libfuzzer])
  endforeach
  fuzzers += executable('incarnation_file_fuzz', 'testing/incarnation_file_fuzz.c', 'shell/incarnation_file.c',
    include_directories: 'shell', dependencies: [cluster_dep, libfuzzer])
endif
