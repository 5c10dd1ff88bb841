inc_common = include_directories('.', 'bus', 'config', 'cpu', 'doctor', 'mail', 'rdb', 'tls', 'users')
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
if not cc.has_function('_ZSt8to_charsPcS_dSt12chars_format', dependencies: stdcxx)
  error('libstdc++.so.6 of GCC 11 or later is required')
endif

common_needs = [urcu, xxhash, threads, jemalloc, lzf, lz4, isal, crypto, ssl, stdcxx]
common_lib = static_library('common',
  'allocator.c', 'beside.c', 'byte_chain.c', 'chain_table.c', 'check.c', 'clock.c', 'dir_sync.c', 'double_shortest.c', 'file_line.c', 'glob.c', 'ip_addr.c', 'kernel_socket.c', 'keyhash.c',
  'json_rules.c', 'log.c', 'log_format.c', 'log_ring.c', 'lz4_stream.c', 'metrics.c', 'name_lookup.c', 'numbers_format.c', 'numbers_parse.c', 'outbuf.c', 'startup_retry.c', 'qsbr.c',
  'rates.c', 'replication_shared.c', 'request.c', 'reserve.c', 'retired.c', 'rng.c', 'scratch.c', 'site_slots.c', 'slice.c', 'system_log.c', 'text.c', 'version.c', 'words.c',
  'dir_restore.c', 'work_dir.c', 'failure_domains.c', 'resp_read.c', 'text_format.c',
  'config/priority_subnets.c', 'tls/tls_admission.c', 'tls/ticket_keys.c', 'tls/tls_tickets.c', 'tls/tls_trust.c', 'tls/key_decoding.c',
  'bus/bus_decode.c', 'bus/bus_encode.c', 'bus/bus_frame.c', 'bus/cluster_view.c', 'bus/node_list.c', 'bus/sync_acks.c',
  'config/config.c', 'config/config_floating.c', 'config/config_kernel.c', 'config/config_parse.c', 'config/config_print.c', 'config/config_special.c', 'config/config_table.c',
  'config/networks.c', 'config/networks_parse.c', 'config/config_clamp.c', 'config/config_lease.c', 'config/notify_class.c', 'cpu/cpu.c', 'cpu/stack_switch.S',
  'doctor/doctor_arguments.c', 'doctor/doctor_cpus.c', 'doctor/doctor_device.c', 'doctor/doctor_drivers.c', 'doctor/doctor_ethtool.c', 'doctor/doctor_files.c',
  'doctor/doctor_check.c', 'doctor/doctor_machine.c', 'doctor/doctor_report.c', 'doctor/doctor_socket.c', 'doctor/check_device.c', 'doctor/check_machine.c',
  'doctor/check_speed.c',
  'mail/admin_mail.c', 'mail/bus_mail.c', 'mail/cluster_mail.c', 'mail/export_mail.c', 'mail/link_mail.c', 'mail/mailbox.c', 'mail/replica_mail.c',
  'mail/import_mail.c',
  'rdb/rdb_crc.c', 'rdb/rdb_lzf.c', 'rdb/rdb_read.c', 'rdb/rdb_write.c',
  'tls/tls_bio.c', 'tls/tls_context.c', 'tls/tls_expiry.c', 'tls/tls_files.c', 'tls/tls_handshake.c', 'tls/tls_helpers.c', 'tls/tls_records.c', 'tls/tls_seal.c',
  'tls/tls_names.c', 'tls/tls_reload.c', 'tls/tls_sealed.c', 'tls/tls_stream.c',
  'tls/cluster_secret.c', 'tls/secret_file.c', 'tls/session_expiry.c',
  'users/categories.c', 'users/passwords.c', 'users/pattern_shape.c', 'users/rules.c', 'users/rules_allow.c', 'users/rules_commands.c',
  'users/quota.c', 'users/rules_databases.c', 'users/rules_limits.c',
  'users/rules_print.c', 'users/rules_set.c', 'users/users.c', 'users/users_change.c', 'users/users_file.c',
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
  'unit': ['allocator', 'beside', 'chain_table', 'check', 'clock', 'dir_sync', 'double_shortest', 'ip_addr', 'keyhash', 'numbers', 'outbuf', 'replication_shared', 'request', 'rng', 'scratch',
           'bus/bus_codec', 'bus/bus_frame', 'bus/bus_wire', 'config/networks', 'cpu/cpu', 'doctor/doctor_arguments', 'rdb/rdb', 'rdb/rdb_lzf', 'users/pattern_shape', 'users/rules', 'users/users_file',
           'config/priority_subnets', 'failure_domains', 'log_format', 'text_format'],
  # With threads: again under ThreadSanitizer.
  'unit race-tsan': ['byte_chain', 'log', 'metrics', 'name_lookup', 'qsbr', 'bus/cluster_view', 'bus/sync_acks', 'config/config', 'config/config_floating', 'mail/mailbox', 'tls/tls_context',
                       'site_slots', 'users/quota', 'users/users'],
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
  executable('lz4_stream_fuzz_test', fuzz_random, 'testing/lz4_stream_fuzz.c', link_with: test_stream_lib,
    dependencies: [common_dep, test_program]),
  args: '100', suite: 'unit')
if get_option('fuzz')
  fuzzers += executable('lz4_stream_fuzz', 'testing/lz4_stream_fuzz.c', link_with: test_stream_lib,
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

resp_seeds = 'testing/resp_read_fuzz_seeds'
test('common/resp_read_seeds',
  executable('resp_read_replay', fuzz_replay, 'testing/resp_read_fuzz.c', dependencies: [common_dep, test_helpers]),
  args: files(resp_seeds / 'replication', resp_seeds / 'resp2', resp_seeds / 'resp3'), suite: 'unit')

test('common/networks_seeds',
  executable('networks_replay', fuzz_replay, 'config/testing/networks_fuzz.c', dependencies: [common_dep, test_program]),
  args: files('config/testing/networks_fuzz_seeds/rack', 'config/testing/networks_fuzz_seeds/refused'), suite: 'unit')

if get_option('fuzz')
  foreach name : ['bus/bus', 'numbers', 'glob', 'resp_read', 'config/config', 'config/networks', 'users/rules', 'users/users_file']
    fuzzers += executable(fs.name(name) + '_fuzz', fs.parent(name) / 'testing' / fs.name(name) + '_fuzz.c',
      link_with: common_test_lib, dependencies: [common_dep, libfuzzer])
  endforeach
  fuzzers += executable('cluster_secret_fuzz', 'tls/testing/cluster_secret_fuzz.c',
    link_with: [test_tls_lib, test_stream_lib], dependencies: [common_dep, libfuzzer])
  fuzzers += executable('tls_fuzz', tls_fuzz_sources,
    link_with: [test_tls_lib, test_stream_lib], dependencies: [common_dep, libfuzzer])
endif
