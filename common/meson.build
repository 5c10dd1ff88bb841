inc_common = include_directories('.', 'buffers', 'bus', 'cluster', 'config', 'cpu', 'doctor', 'log', 'mail', 'memory',
  'metrics', 'net', 'os', 'rdb', 'replication', 'resp', 'text', 'tls', 'users')
# main() of a test that runs a fuzz target: on its seeds, on random input
fuzz_replay = files('testing/fuzz_replay.c')
fuzz_random = files('testing/fuzz_random.c')

# The RDB format: compression and checksum.
lzf = dependency('liblzf')
isal = dependency('libisal')
# The link to a standby site.
lz4 = dependency('liblz4')

# For charconv.h. The versioned name needs no development package.
stdcxx = declare_dependency(link_args: '-l:libstdc++.so.6')

common_needs = [urcu, xxhash, threads, jemalloc, lzf, lz4, isal, crypto, ssl, stdcxx]
common_lib = static_library('common',
  'check.c', 'keyhash.c', 'rng.c', 'slice.c', 'version.c',
  'buffers/byte_chain.c', 'buffers/outbuf.c',
  'bus/bus_decode.c', 'bus/bus_encode.c', 'bus/bus_frame.c', 'bus/bus_pack.c', 'bus/cluster_view.c',
  'bus/node_list.c', 'bus/sync_acks.c',
  'cluster/failure_domains.c', 'cluster/site_slots.c',
  'config/config.c', 'config/config_clamp.c', 'config/config_floating.c', 'config/config_durability.c', 'config/config_kernel.c', 'config/config_lease.c',
  'config/config_parse.c', 'config/config_print.c', 'config/config_special.c', 'config/config_table.c', 'config/networks.c',
  'config/networks_parse.c', 'config/notify_class.c', 'config/priority_subnets.c',
  'cpu/cpu.c', 'cpu/stack_switch.S',
  'doctor/check_device.c', 'doctor/check_machine.c', 'doctor/check_speed.c', 'doctor/doctor_arguments.c',
  'doctor/doctor_check.c', 'doctor/doctor_cpus.c', 'doctor/doctor_device.c', 'doctor/doctor_drivers.c',
  'doctor/doctor_ethtool.c', 'doctor/doctor_files.c', 'doctor/doctor_machine.c', 'doctor/doctor_report.c',
  'doctor/doctor_socket.c',
  'log/log.c', 'log/log_format.c', 'log/log_ring.c', 'log/system_log.c',
  'mail/admin_mail.c', 'mail/bus_mail.c', 'mail/cluster_mail.c', 'mail/export_mail.c', 'mail/import_mail.c', 'mail/link_mail.c',
  'mail/mailbox.c', 'mail/replica_mail.c',
  'memory/allocator.c', 'memory/chain_table.c', 'memory/qsbr.c', 'memory/reserve.c', 'memory/retired.c', 'memory/scratch.c',
  'metrics/metrics.c', 'metrics/rates.c',
  'net/ip_addr.c', 'net/kernel_socket.c', 'net/lz4_stream.c', 'net/name_lookup.c',
  'os/beside.c', 'os/clock.c', 'os/dir_restore.c', 'os/dir_sync.c', 'os/outdated_file.c', 'os/startup_retry.c',
  'os/work_dir.c',
  'rdb/rdb_crc.c', 'rdb/rdb_lzf.c', 'rdb/rdb_read.c', 'rdb/rdb_write.c',
  'replication/copy_history.c', 'replication/copy_position.c', 'replication/heartbeats.c', 'replication/json_rules.c',
  'replication/live_history.c', 'replication/replication_shared.c',
  'resp/request.c', 'resp/resp_read.c',
  'text/double_shortest.c', 'text/file_line.c', 'text/glob.c', 'text/numbers_format.c', 'text/numbers_parse.c', 'text/text.c',
  'text/text_format.c', 'text/words.c',
  'tls/cluster_secret.c', 'tls/key_decoding.c', 'tls/secret_file.c', 'tls/session_expiry.c', 'tls/ticket_keys.c',
  'tls/tls_admission.c', 'tls/tls_bio.c', 'tls/tls_context.c', 'tls/tls_expiry.c', 'tls/tls_files.c', 'tls/tls_handshake.c',
  'tls/tls_helpers.c', 'tls/tls_names.c', 'tls/tls_records.c', 'tls/tls_reload.c', 'tls/tls_seal.c', 'tls/tls_sealed.c',
  'tls/tls_stream.c', 'tls/tls_tickets.c', 'tls/tls_trust.c',
  'users/categories.c', 'users/passwords.c', 'users/pattern_shape.c', 'users/quota.c', 'users/rules.c', 'users/rules_allow.c',
  'users/rules_commands.c', 'users/rules_databases.c', 'users/rules_limits.c', 'users/rules_print.c', 'users/rules_set.c',
  'users/users.c', 'users/users_change.c', 'users/users_file.c',
  include_directories: inc_common,
  dependencies: common_needs)

common_dep = declare_dependency(
  include_directories: inc_common,
  link_with: common_lib,
  dependencies: common_needs)

# For tests of the cluster bus, here and elsewhere.
common_test_lib = static_library('common_test', 'bus/testing/test_bus.c',
  include_directories: inc_common,
  build_by_default: false)

# A stream in memory, for tests here and elsewhere.
test_stream_lib = static_library('test_stream', 'testing/test_stream.c',
  include_directories: inc_common,
  build_by_default: false)

# Certificates, and a peer that speaks TLS.
test_tls_lib = static_library('test_tls', 'tls/testing/test_certificate.c', 'tls/testing/test_psk.c', 'tls/testing/test_tls.c',
  include_directories: inc_common,
  dependencies: [common_needs, test_helpers],
  build_by_default: false)

# Folders of their own for tests of files.
test_folder_lib = static_library('test_folder', 'testing/test_folder.c',
  include_directories: inc_common,
  build_by_default: false)

common_tests = {
  'unit': ['buffers/outbuf', 'bus/bus_codec', 'bus/bus_frame', 'bus/bus_pack', 'bus/bus_wire', 'check',
    'cluster/failure_domains', 'config/networks', 'config/priority_subnets', 'cpu/cpu', 'doctor/doctor_arguments', 'keyhash', 'log/log_format',
    'memory/allocator', 'memory/chain_table', 'memory/scratch', 'net/ip_addr', 'os/beside', 'os/clock', 'os/dir_sync',
    'rdb/rdb', 'rdb/rdb_lzf', 'replication/copy_history', 'replication/copy_position',
    'replication/replication_shared', 'resp/request', 'rng',
    'text/double_shortest', 'text/numbers', 'text/text_format', 'users/pattern_shape', 'users/rules', 'users/users_file'],
  # With threads: again under ThreadSanitizer.
  'unit race-tsan': ['buffers/byte_chain', 'bus/cluster_view', 'bus/sync_acks', 'cluster/site_slots', 'config/config',
    'config/config_floating', 'log/log', 'mail/mailbox', 'memory/qsbr', 'metrics/metrics', 'net/name_lookup', 'tls/tls_context',
    'users/quota', 'users/users'],
}
if cmocka.found()
  foreach suites, names : common_tests
    foreach name : names
      test('common/' + fs.name(name),
        executable(fs.name(name) + '_test', name + '_test.c', link_with: [common_test_lib, test_folder_lib, test_tls_lib], dependencies: [common_dep, cmocka]),
        suite: suites.split())
    endforeach
  endforeach
endif

if cmocka.found()
  foreach name : ['tls_admission', 'tls_stream', 'tls_bad_input', 'tls_seal', 'tls_peers']
    test('common/' + name,
      executable(name + '_test', 'tls' / name + '_test.c', link_with: [test_tls_lib, test_stream_lib, test_folder_lib], dependencies: [common_dep, cmocka]),
      suite: ['unit', 'race-tsan'], timeout: 300)
  endforeach
  test('common/tls_memory',
    executable('tls_memory_test', 'tls/tls_memory_test.c', link_with: [test_tls_lib, test_stream_lib],
      link_args: '-Wl,--wrap=malloc,--wrap=calloc,--wrap=realloc,--wrap=strdup', dependencies: [common_dep, cmocka]),
    suite: 'unit', timeout: 120)
  test('common/tls_sealed',
    executable('tls_sealed_test', 'tls/tls_sealed_test.c', 'tls/testing/test_seal.c', link_with: [test_tls_lib, test_stream_lib],
      dependencies: [common_dep, cmocka]),
    suite: ['unit', 'race-tsan'], timeout: 120)
endif

tls_fuzz_sources = files('tls/testing/test_seal.c', 'tls/testing/tls_fuzz.c')
test('common/tls_fuzz',
  executable('tls_fuzz_test', fuzz_random, tls_fuzz_sources, link_with: [test_tls_lib, test_stream_lib], dependencies: [common_dep, test_program]),
  args: '300', suite: 'unit', timeout: 120)

secret_seeds = 'tls/testing/cluster_secret_fuzz_seeds'
test('common/cluster_secret_seeds',
  executable('cluster_secret_replay', fuzz_replay, 'tls/testing/cluster_secret_fuzz.c',
    link_with: [test_tls_lib, test_stream_lib], dependencies: [common_dep, test_program]),
  args: files(secret_seeds / 'file', secret_seeds / 'identity', secret_seeds / 'names'), suite: 'unit')

foreach name : ['config/priority_subnets', 'tls/ticket_keys']
  source = fs.parent(name) / 'testing' / fs.name(name) + '_fuzz.c'
  test('common/' + fs.name(name) + '_fuzz',
    executable(fs.name(name) + '_fuzz_test', fuzz_random, source, dependencies: [common_dep, test_program]),
    args: '2000', suite: 'unit')
  if get_option('fuzz')
    fuzzers += executable(fs.name(name) + '_fuzz', source, dependencies: [common_dep, libfuzzer])
  endif
endforeach

test('common/lz4_stream_fuzz',
  executable('lz4_stream_fuzz_test', fuzz_random, 'net/testing/lz4_stream_fuzz.c', link_with: test_stream_lib,
    dependencies: [common_dep, test_program]),
  args: '100', suite: 'unit')
if get_option('fuzz')
  fuzzers += executable('lz4_stream_fuzz', 'net/testing/lz4_stream_fuzz.c', link_with: test_stream_lib,
    dependencies: [common_dep, libfuzzer])
endif

users_seeds = {
  'rules': ['accepted', 'refused'],
  'users_file': ['every_rule.acl', 'faults.acl'],
}
foreach name, seeds : users_seeds
  test('common/' + name + '_seeds',
    executable(name + '_replay', fuzz_replay, 'users/testing' / name + '_fuzz.c', dependencies: [common_dep, test_program]),
    args: [files('users/testing' / name + '_fuzz_seeds' / seeds[0], 'users/testing' / name + '_fuzz_seeds' / seeds[1])], suite: 'unit')
endforeach

resp_seeds = 'resp/testing/resp_read_fuzz_seeds'
test('common/resp_read_seeds',
  executable('resp_read_replay', fuzz_replay, 'resp/testing/resp_read_fuzz.c', dependencies: [common_dep, test_helpers]),
  args: files(resp_seeds / 'replication', resp_seeds / 'resp2', resp_seeds / 'resp3'), suite: 'unit')

pack_seeds = 'bus/testing/bus_pack_fuzz_seeds'
test('common/bus_pack_seeds',
  executable('bus_pack_replay', fuzz_replay, 'bus/testing/bus_pack_fuzz.c', link_with: common_test_lib,
    dependencies: [common_dep, test_program]),
  args: files(pack_seeds / 'heartbeats', pack_seeds / 'module', pack_seeds / 'truncated'), suite: 'unit')

test('common/networks_seeds',
  executable('networks_replay', fuzz_replay, 'config/testing/networks_fuzz.c', dependencies: [common_dep, test_program]),
  args: files('config/testing/networks_fuzz_seeds/rack', 'config/testing/networks_fuzz_seeds/refused'), suite: 'unit')

if get_option('fuzz')
  foreach name : ['bus/bus', 'bus/bus_pack', 'config/config', 'config/networks', 'resp/resp_read', 'text/glob', 'text/numbers',
                  'users/rules', 'users/users_file']
    fuzzers += executable(fs.name(name) + '_fuzz', fs.parent(name) / 'testing' / fs.name(name) + '_fuzz.c',
      link_with: common_test_lib, dependencies: [common_dep, libfuzzer])
  endforeach
  fuzzers += executable('cluster_secret_fuzz', 'tls/testing/cluster_secret_fuzz.c',
    link_with: [test_tls_lib, test_stream_lib], dependencies: [common_dep, libfuzzer])
  fuzzers += executable('tls_fuzz', tls_fuzz_sources,
    link_with: [test_tls_lib, test_stream_lib], dependencies: [common_dep, libfuzzer])
endif
