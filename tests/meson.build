# What crosses folders. Everything here needs root and makes network namespaces of its own, so that several run at once:
# the long ones first, and those that need the machine for themselves (is_parallel) at the end, in one row.
tests_env = environment()
tests_env.set('SLOTWIRE_BUILD', meson.project_build_root())

# A plain "meson test" runs only the tests that are safe on any machine. --gdb and --wrapper need the setup "all".
add_test_setup('default', is_default: true, timeout_multiplier: 3, env: python_env,
  exe_wrapper: [find_program('meson_default.py'), meson.project_build_root()])
add_test_setup('all', timeout_multiplier: 3, env: python_env)
test('meson_default', files('meson_default_test.py'), args: meson.project_build_root(), suite: 'unit', verbose: true,
  is_parallel: false, priority: -100)

# Preloaded into a node, this makes chosen allocations fail: lib/failing_allocator.py.
failing_allocator = shared_module('failing_allocator', 'lib/failing_allocator.c', name_prefix: '',
  c_args: ['-fno-builtin', '-O2'], # tail calls: a leak checker must see the dynamic linker as its own allocations' caller
  dependencies: threads, override_options: 'b_sanitize=none')

subdir('docs')
subdir('growth')
subdir('node')
subdir('sim')
subdir('value_type')
test('sim/model', files('model/check.py'), suite: 'sim', timeout: 1200)

lab_tests = {
  'admin': [files('lab/service/admin.sh')],
  'asks_for_root': [files('lab/service/asks_for_root.sh')],
  'user_lab': [files('lab/service/user_lab.sh')],
  'capture': [files('lab/network/capture.sh')],
  'guests': [files('lab/clients/guests.sh')],
  'local_clients': [files('lab/clients/local_clients.sh')],
  'local_streams': [files('lab/clients/local_streams.sh')],
  'cluster': [files('lab/cluster/cluster.sh')],
  'cluster_loading': [files('lab/cluster/cluster_loading.sh')],
  'cluster_tool': [files('lab/cluster/cluster_tool.sh')],
  'cluster_tool_access': [files('lab/cluster/cluster_tool_access.sh')],
  'cluster_tools': [files('lab/cluster/cluster_tools.sh')],
  'cluster_failover': [files('lab/cluster/cluster_failover.sh')],
  'cluster_publish': [files('lab/cluster/cluster_publish.sh')],
  'shutdown': [files('lab/service/shutdown.sh')],
  'nodes': [files('lab/service/nodes.sh')],
  'migrate': [files('lab/migration/migrate.sh')],
  'tls_clients': [files('lab/clients/tls_clients.sh')],
  'cluster_secret': [files('lab/cluster/cluster_secret.sh')],
  'metrics': [files('lab/service/metrics.sh')],
  'ports': [files('lab/service/ports.sh')],
  'host_names': [files('lab/network/host_names.sh')],
  'follower': [files('lab/replication/follower.sh')],
  'defrag': [files('lab/memory/defrag.sh')],
  'peers': [files('lab/network/peers.sh')],
  'installed': [files('lab/service/installed.sh')],
  'floating_primary': [files('lab/cluster/floating_primary.sh')],
  'container_entrypoint': [files('container/entrypoint.py')],
  'container_pods': [files('container/pods.py')],
  'floating': [files('lab/network/floating.sh')],
  'autoconf': [files('lab/network/autoconf.sh')],
  'keepalived': [files('lab/network/keepalived.sh')],
  'responder': [files('lab/network/responder.sh')],
  'reopen': [files('lab/nics/reopen.sh')],
  'orphan_connections': [files('lab/network/orphan_connections.sh')],
  'bad_bus': [files('lab/cluster/bad_bus.sh')],
  'bad_frames': [files('lab/network/bad_frames.sh')],
  'sentinel': [files('lab/replication/sentinel.sh')],
  'subscribers': [files('lab/clients/subscribers.sh')],
  'publish_burst': [files('lab/clients/publish_burst.sh')],
  'many_requests': [files('lab/clients/many_requests.sh')],
  'one_queue': [files('lab/nics/one_queue.sh')],
  'user_flood': [files('lab/clients/user_flood.sh')],
  'pipelines': [files('lab/clients/pipelines.sh')],
  'large_values': [files('lab/clients/large_values.sh')],
  'request_memory': [files('lab/memory/request_memory.sh')],
  'sync_replication': [files('lab/replication/sync_replication.sh')],
  'bad_resp': [files('lab/clients/bad_resp.sh')],
  'bytes': [files('lab/network/bytes.sh')],
  'veth': [files('lab/nics/veth.sh')],
  'host': [files('lab/network/host.sh')],
  'path_mtu': [files('lab/network/path_mtu.sh')],
  'vlan': [files('lab/network/vlan.sh')],
  'networks': [files('lab/network/networks.py')],
  'later_replicas': [files('lab/replication/later_replicas.sh')],
  'dual_channel': [files('lab/replication/dual_channel.sh')],
  'nics': [files('lab/nics/nics.sh')],
  'pci_links': [files('lab/nics/pci_links.sh')],
  'bond': [files('lab/nics/bond.sh')],
}
lab_long = ['bytes', 'cluster', 'cluster_failover', 'cluster_publish', 'cluster_tools',
  'floating', 'follower', 'responder', 'peers', 'sentinel']
# What one node shows of its port: a virtual machine has one that the node can take.
lab_one_port = ['admin', 'capture', 'bad_frames', 'bad_resp', 'bytes', 'nics', 'pci_links', 'reopen']
foreach name, command : lab_tests
  priority = name in lab_long ? 10 : 0
  test('lab/' + name, command[0], suite: name in lab_one_port ? ['lab', 'vm'] : 'lab', env: tests_env,
    timeout: 600, depends: name == 'installed' ? [slotwire, loadgen] : slotwire,
    priority: priority)
endforeach

vhost_bridge = executable('vhost_bridge', 'lab/nics/vhost_bridge.c', build_by_default: false,
  dependencies: [common_dep, drivers_dep, dpdk_headers, dpdk_link_dep, test_program])
foreach part : ['port', 'vhost', 'access', 'roles', 'faults', 'mock']
  test('lab/accept_' + part, files('lab/nics/accept.sh'), args: part, suite: part == 'port' ? ['lab', 'vm'] : 'lab',
    env: tests_env, timeout: 600, depends: [slotwire, {'vhost': vhost_bridge, 'mock': slotwire_mock}.get(part, [])],
    priority: part in ['faults', 'mock'] ? 10 : 0)
endforeach
# It fails without a device, so it has a suite of its own.
test('nic/spare', files('lab/nics/spare_nic.sh'), suite: 'nic', env: tests_env, timeout: 1200, depends: slotwire,
  is_parallel: false)
foreach part : ['access', 'listeners', 'replication', 'mixed', 'addresses', 'crash']
  test('lab/kernel_' + part, files('lab/network/kernel.sh'), args: part, suite: 'lab', env: tests_env, timeout: 600,
    depends: slotwire)
endforeach
foreach part : ['queues', 'access', 'changes', 'faults', 'removal', 'macs', 'bridge', 'outgoing', 'cluster']
  test('lab/shared_' + part, files('lab/nics/shared.sh'), args: part, suite: 'lab', env: tests_env, timeout: 600,
    depends: slotwire)
endforeach
test('lab/shared_nemesis', files('lab/nemesis/run.py'),
  args: ['sync', '--episodes', '2', '--faults', 'kill', 'pause', 'partition'], suite: 'lab', timeout: 600,
  env: {'SLOTWIRE_BUILD': meson.project_build_root(), 'SLOTWIRE_LAB_KERNEL': 'all', 'SLOTWIRE_LAB_SHARED': '1'},
  depends: slotwire)
test('lab/loadgen', files('lab/nics/loadgen.sh'), suite: ['lab', 'vm'], env: tests_env, timeout: 600,
  depends: [slotwire, loadgen])

# A replica of Redis 8 and of Valkey 9.
foreach name, subject : {'later_primaries': 'replication', 'atomic_migration': 'migration'}
  foreach server : ['redis-8.8', 'valkey-9.1']
    test('lab/@0@_@1@'.format(name, server.split('-')[0]), files('lab' / subject / name + '.sh'), args: server,
      suite: 'lab', env: tests_env, timeout: 600, depends: slotwire)
  endforeach
endforeach

# Other parts of these scripts run on simulated nodes; see nodesim/meson.build.
foreach name, command : {
  'aof_peers': ['persistence/aof.sh', 'synchronised lost shared'],
  'durable_peers': ['persistence/durable_peers.sh', ''],
  'last_copy': ['cluster/last_copy.sh', 'redis'],
  'lost_files': ['persistence/lost_files_real.sh', ''],
  'scrub_peers': ['replication/scrub.sh', 'peers'],
  'slot_migration_valkey_cli': ['migration/slot_migration.sh', 'valkey-cli'],
}
  test('lab/' + name, files('lab' / command[0]), args: command[1].split(), suite: 'lab', env: tests_env, timeout: 600,
    depends: slotwire)
endforeach
test('lab/nemesis', files('lab/nemesis/run.py'), args: ['operator', '--directive', 'lcores 2'], suite: 'lab',
  env: tests_env, timeout: 600, depends: slotwire)

foreach part : ['profiles', 'faults']
  test('lab/mock_nic_' + part, files('lab/nics/mock_nics.sh'), args: part, suite: 'lab', env: tests_env, timeout: 900,
    depends: [slotwire, slotwire_mock])
endforeach
# Failed allocations: under a real data limit, and one at a time.
foreach name, stories : {'alone': ['writes', 'large', 'copies', 'saves'], 'copies': ['primary', 'replica']}
  test('lab/out_of_memory_' + name, files('lab/memory/out_of_memory.sh'), args: stories, suite: 'lab', env: tests_env,
    timeout: 600, depends: slotwire)
endforeach
test('lab/allocation_sweep_sessions', files('lab/memory/allocation_sweep.sh'), args: [failing_allocator, 'lcores', 'sessions'],
  suite: 'lab', env: tests_env, timeout: 600, depends: slotwire)
test('lab/module_replicas', files('lab/replication/module_replicas.sh'), suite: 'lab', env: tests_env, timeout: 120, depends: slotwire)
test('nemesis_checker', files('lab/nemesis/checker_test.py'), suite: 'unit')
test('nemesis_standby_checker', files('lab/nemesis/standby_checker_test.py'), suite: 'unit')
test('nemesis_standby_rewind_checker', files('lab/nemesis/standby_rewind_checker_test.py'), suite: 'unit')

odd_kernel = shared_module('odd_kernel', 'lab/service/odd_kernel.c', name_prefix: '', build_by_default: false,
  override_options: 'b_sanitize=none')
test('lab/odd_kernel', files('lab/service/odd_kernel.sh'), args: odd_kernel, suite: 'lab', env: tests_env,
  timeout: 120, depends: slotwire)

foreach story : ['cluster', 'replication', 'tickets', 'reserved']
  test('lab/tls_' + story, files('lab/clients/tls.sh'), args: story, suite: 'lab', env: tests_env, timeout: 600,
    depends: slotwire)
endforeach
foreach product : ['redis', 'valkey']
  test('lab/cluster_with_' + product, files('lab/cluster/cluster_neighbours.sh'), args: product, suite: 'lab', env: tests_env,
    timeout: 600, depends: slotwire)
endforeach
test('lab/cluster_data_loss', files('lab/cluster/cluster_data_loss.sh'), suite: 'lab', env: tests_env, timeout: 600,
  depends: slotwire)
test('lab/congestion', files('lab/network/congestion.sh'), args: link_relay, suite: 'lab', env: tests_env,
  timeout: 300, depends: slotwire)
test('lab/worst_link', files('lab/network/worst_link.sh'), args: link_relay, suite: 'lab', env: tests_env,
  timeout: 600, depends: slotwire)
test('lab/subscribers_cluster', files('lab/clients/subscribers.sh'), args: 'cluster', suite: 'lab', env: tests_env,
  timeout: 600, depends: slotwire)
test('lab/keepalived_replica', files('lab/network/keepalived.sh'), args: 'replica', suite: 'lab', env: tests_env,
  timeout: 600, depends: slotwire)

foreach config : ['standalone', 'lcores']
  test('lab/replicas_' + config, files('lab/replication/replicas.sh'), args: config, suite: 'lab', env: tests_env,
    timeout: 600, depends: slotwire, priority: 10)
endforeach

test('conformance/resp2', files('conformance/run.sh'), args: ['40000', '2'], suite: 'conformance', env: tests_env,
  timeout: 600, depends: slotwire)
test('conformance/resp3', files('conformance/run.sh'), args: ['40000', '3'], suite: 'conformance', env: tests_env,
  timeout: 600, depends: slotwire)
# A seed that has found something, beside the random ones: the lag of a group behind what was deleted long ago.
test('conformance/resp3_again', files('conformance/run.sh'), args: ['65000', '3', '213023896'], suite: 'conformance',
  env: tests_env, timeout: 600, depends: slotwire)
foreach protocol : ['2', '3']
  test('conformance/blocking_resp' + protocol, files('conformance/blocking.sh'), args: protocol, suite: 'conformance',
    env: tests_env, timeout: 600, depends: slotwire)
endforeach
test('conformance/events', files('conformance/events.sh'), suite: 'conformance', env: tests_env,
  timeout: 600, depends: slotwire)
foreach config : ['standalone', 'lcores']
  test('conformance/tracking_' + config, files('conformance/tracking.sh'), args: config, suite: 'conformance',
    env: tests_env, timeout: 900, depends: slotwire)
endforeach
test('conformance/dump_restore', files('conformance/dump_restore.sh'), suite: 'conformance', env: tests_env,
  timeout: 600, depends: slotwire, priority: 10)
test('conformance/effects', find_program('conformance/effects.py'), args: log_tool,
  suite: 'conformance', timeout: 600, depends: log_tool, priority: 10)
test('conformance/streams', files('conformance/streams.sh'), suite: 'conformance', env: tests_env,
  timeout: 600, depends: slotwire)
test('conformance/rdb_load', files('conformance/rdb_load.sh'), suite: 'conformance', env: tests_env,
  timeout: 600, depends: slotwire)
test('conformance/aof', files('conformance/aof.sh'), suite: 'conformance', env: tests_env,
  timeout: 600, depends: slotwire, priority: 10)
test('conformance/snapshot', files('conformance/snapshot.sh'), suite: 'conformance', env: tests_env,
  timeout: 900, depends: slotwire)
test('conformance/cluster_replies', files('conformance/cluster_replies.sh'), suite: 'conformance', env: tests_env,
  timeout: 120, depends: slotwire)
test('conformance/cluster_changes', files('conformance/cluster_changes.sh'), suite: 'conformance', env: tests_env,
  timeout: 120, depends: slotwire)
test('conformance/cluster_settings', files('conformance/cluster_settings.sh'), suite: 'conformance', env: tests_env,
  timeout: 120, depends: slotwire)
test('conformance/command_table', files('conformance/command_table.sh'), suite: 'conformance', env: tests_env,
  timeout: 120, depends: slotwire)
test('conformance/missing_commands', files('conformance/missing_commands.sh'), suite: 'conformance', env: tests_env,
  timeout: 900, depends: slotwire)
test('conformance/debug_replies', files('conformance/debug_replies.sh'), suite: 'conformance', env: tests_env,
  timeout: 120, depends: slotwire)
test('conformance/counters', files('conformance/counters.sh'), suite: 'conformance', env: tests_env,
  timeout: 120, depends: slotwire)
test('conformance/users', files('conformance/users.sh'), args: '150', suite: 'conformance', env: tests_env,
  timeout: 600, depends: slotwire)
foreach name : ['sessions', 'valkey_clients', 'valkey_json', 'valkey_users']
  test('conformance/' + name, files('conformance/' + name + '.sh'), suite: 'conformance', env: tests_env,
    timeout: 400, depends: slotwire)
endforeach
test('conformance/functions', files('conformance/functions.sh'), suite: 'conformance', env: tests_env,
  timeout: 180, depends: slotwire)
test('conformance/script_states', files('lib/with_lab'), args: ['1', 'standalone', 'python3',
  files('conformance/script_states.py')], suite: 'conformance', env: tests_env, timeout: 300, depends: slotwire)
foreach protocol : ['2', '3']
  test('conformance/scripts_resp' + protocol, files('conformance/scripts.sh'), args: ['7000', protocol],
    suite: 'conformance', env: tests_env, timeout: 600, depends: slotwire)
endforeach
test('conformance/lua_libraries_eval', files('lib/with_lab'), args: ['1', 'standalone', 'python3',
  files('conformance/lua_libraries.py'), '10.77.0.1:6379'], suite: 'conformance', env: tests_env,
  timeout: 300, depends: slotwire)
foreach server : ['redis-7.4', 'redis-8.8', 'valkey-9.1']
  test('conformance/types_' + server, files('conformance/later_types.sh'), args: server, suite: 'conformance',
    env: tests_env, timeout: 900, depends: slotwire)
endforeach
test('conformance/sort_cluster', files('conformance/sort_cluster.sh'), suite: 'conformance', env: tests_env,
  timeout: 600, depends: slotwire)
# The node at redis-compatibility 7.4, against Redis 7.4.
at_7_4 = {
  'resp2': [files('conformance/run.sh'), '12000', '2'],
  'resp3': [files('conformance/run.sh'), '12000', '3'],
  'scripts_resp2': [files('conformance/scripts.sh'), '2500', '2'],
  'scripts_resp3': [files('conformance/scripts.sh'), '2500', '3'],
  'blocking': [files('conformance/blocking.sh'), '3'],
  'events': [files('conformance/events.sh')],
  'users': [files('conformance/users.sh'), '50'],
  'command_table': [files('conformance/command_table.sh')],
  'debug_replies': [files('conformance/debug_replies.sh')],
  'doubles': [files('conformance/doubles.sh')],
  'functions': [files('conformance/functions.sh')],
}
foreach name, args : at_7_4
  test('conformance/7.4_' + name, files('conformance/at_7.4'), args: args, suite: 'conformance', env: tests_env,
    timeout: 900, depends: slotwire)
endforeach
foreach name : ['commandlog', 'directives', 'tls_users', 'usage']
  test('conformance/' + name, files('conformance/admin.sh'), args: name, suite: 'conformance', env: tests_env,
    timeout: 900, depends: slotwire)
endforeach
test('conformance/combination', files('combination/run.sh'), suite: 'conformance', env: tests_env,
  timeout: 600, depends: [slotwire, failing_allocator], priority: 10)
test('conformance/copies', files('combination/copies.sh'), suite: 'conformance', env: tests_env,
  timeout: 600, depends: slotwire, priority: 10)
test('conformance/config_file', files('conformance/config_file.sh'), args: slotwire, suite: 'conformance',
  timeout: 120)

subdir('conformance')

# It builds the node for several processors, in folders of its own.
if is_variable('launcher')
  test('package/debian', files('package/debian.sh'), suite: 'package', timeout: 7200, depends: launcher,
    is_parallel: false)
  test('package/image', files('package/image.sh'), suite: 'package', timeout: 7200, is_parallel: false)
  test('package/service_vm', files('package/service_vm.sh'), suite: 'package', timeout: 7200, is_parallel: false)
  test('package/shared_vm', files('package/shared_vm.sh'), suite: 'package', timeout: 7200, is_parallel: false)
endif
# Each builds an earlier release, and the tests of one release share that build.
synchronous = 'sync-replication yes;min-sync-replicas 0;appendfsync always'
foreach name, args : {
  '': ['b852728'],
  '_sync': ['9c19073', synchronous],
  '_66fc518': ['66fc518', '', 'shards'],
  '_66fc518_arbiter': ['66fc518', synchronous, 'arbiter'],
  '_94e635a': ['94e635a', 'redis-compatibility 7.4;aof-write-before-reply yes', 'shards'],
  '_94e635a_arbiter': ['94e635a', synchronous, 'arbiter'],
  '_94e635a_standby': ['94e635a', '', 'standby'],
  '_9390eec_sites': ['9390eec', '', 'sites'],
}
  test('package/rolling_upgrade' + name, files('package/rolling_upgrade.sh'), args: args, suite: 'package', env: tests_env,
    timeout: 1800, is_parallel: false, depends: slotwire)
endforeach

hiredis = dependency('hiredis', required: false)
hiredis_cluster = []
if hiredis.found()
  hiredis_cluster = executable('hiredis_cluster', 'interop/hiredis_cluster.c', dependencies: hiredis)
  hiredis_client = executable('hiredis_client', 'interop/hiredis_client.c', dependencies: hiredis)
  test('interop/clients', files('interop/run.sh'), args: [hiredis_client], suite: 'interop', env: tests_env,
    timeout: 600, depends: [slotwire, hiredis_client])
  hiredis_failover = executable('hiredis_failover', 'interop/hiredis_failover.c', dependencies: hiredis)
  test('interop/failover_clients', files('interop/failover_clients.sh'), args: [hiredis_failover], suite: 'interop',
    env: tests_env, timeout: 400, depends: [slotwire, hiredis_failover])
endif
test('interop/prometheus', files('interop/prometheus.sh'), suite: 'interop', env: tests_env,
  timeout: 300, depends: slotwire)
foreach name : ['alerts', 'status_page']
  test('interop/' + name, files('interop' / name + '.sh'), suite: 'interop', env: tests_env,
    timeout: 400, is_parallel: false, depends: [slotwire, slotwire_mock])
endforeach
test('interop/benchmark', files('lib/with_sshd'), args: files('interop/benchmark.py'), suite: 'interop', env: tests_env,
  timeout: 400, depends: [slotwire, loadgen])
test('interop/lacp', files('interop/lacp.sh'), suite: 'interop', env: tests_env, timeout: 400, depends: slotwire)
foreach replicas : ['valkey', 'redis']
  test('interop/slot_import_' + replicas, files('lab/migration/slot_import.sh'), args: replicas, suite: 'interop', env: tests_env,
    timeout: 600, depends: slotwire)
endforeach
test('interop/slot_export', files('lab/migration/slot_export.sh'), suite: 'interop', env: tests_env, timeout: 600, depends: slotwire)
test('interop/cluster_tool', files('lab/cluster/cluster_tool.sh'), args: 'valkey', suite: 'interop', env: tests_env, timeout: 600,
  depends: slotwire)
foreach server : ['redis-8.8', 'valkey-9.1']
  test('interop/sync_with_' + server.split('-')[0], files('lab/replication/sync_replication.sh'), args: server, suite: 'interop',
    env: tests_env, timeout: 600, depends: slotwire)
endforeach
foreach server : ['redis-7.0', 'redis-8.8', 'valkey-9.1']
  test('interop/standby_of_' + server, files('lab/standby/redis_source.sh'), args: server, suite: 'interop', env: tests_env,
    timeout: 600, depends: slotwire)
endforeach
test('interop/standby_mixed', files('lib/with_lab'), args: ['2', 'cluster', 'python3', files('lab/standby/standby_mixed.py')],
  suite: 'interop', env: tests_env, timeout: 300, depends: slotwire)
test('interop/rtpengine', files('interop/rtpengine.sh'), suite: 'interop', env: tests_env,
  timeout: 150, depends: slotwire)
test('interop/npm_apps', files('interop/npm_apps.sh'), args: ['1'], suite: 'interop', env: tests_env,
  timeout: 300, depends: slotwire)
test('interop/npm_apps_cluster', files('interop/npm_apps.sh'), args: ['3'], suite: 'interop', env: tests_env,
  timeout: 300, depends: slotwire)
applications = {
  'celery': ['celery_worker.py'],
  'sidekiq': ['sidekiq_worker.rb'],
  'locks': ['locks.py'],
  'locks_cluster': ['locks.py', 'cluster'],
  'channel_layer': ['channel_layer.py'],
  'php_sessions': ['php_sessions.py'],
  'kamailio': ['kamailio.py'],
  'log_batches': ['log_batches.py'],
}
foreach name, args : applications
  test('interop/' + name, files('interop/applications/run.sh'), args: args, suite: 'interop', env: tests_env,
    timeout: 240, depends: slotwire)
endforeach
test('interop/tls', files('interop/tls.sh'), suite: 'interop', env: tests_env, timeout: 600, depends: slotwire)
test('interop/redis_py', files('interop/redis_py.sh'), suite: 'interop', env: tests_env, timeout: 600, depends: slotwire)
test('interop/standby_link', files('interop/standby_link.sh'), suite: 'interop', env: tests_env, timeout: 600, depends: slotwire)
test('interop/valkey_benchmark', files('interop/valkey_benchmark.sh'), suite: 'interop', env: tests_env,
  timeout: 400, depends: slotwire)
test('interop/cluster_types', files('interop/cluster_types.sh'), suite: 'interop', env: tests_env,
  timeout: 300, depends: slotwire)
test('interop/client_cache', files('interop/client_cache.sh'), suite: 'interop', env: tests_env,
  timeout: 400, depends: slotwire)
test('interop/cluster_writes', files('interop/cluster_writes.sh'), args: [hiredis_cluster], suite: 'interop',
  env: tests_env, timeout: 600, depends: [slotwire, hiredis_cluster])

if cmocka.found()
  subdir('race')
endif
# The model checker implements gcc's ThreadSanitizer hooks, which would conflict with a real sanitizer.
if cmocka.found() and cc.get_id() == 'gcc' and not sanitize
  subdir('ordering')
endif

# A short seeded run shows that each fuzzer still builds and starts.
# By default, libFuzzer reports a crash with status 77, which would count as a skipped test.
foreach fuzzer : fuzzers
  test('fuzz/' + fuzzer.name(), fuzzer, args: ['-seed=1', '-runs=200', '-error_exitcode=1'], suite: 'fuzz', timeout: 120)
endforeach
if get_option('fuzz')
  test('fuzz/node_built_by_clang', slotwire, args: '--version', suite: 'fuzz')
endif

# Checks of the source text, which need no build.
test('allocations', find_program('allocations.py'), suite: 'unit')
test('test_plan', find_program('plan_test.py'), suite: 'unit')
test('layers', find_program('layers.py'), suite: 'unit')
test('release_version', find_program('release_version.py'), suite: 'unit')
test('missing_packages', find_program('missing_packages.sh'), suite: 'unit')
test('package_documents', find_program('package/documents.py'), suite: 'unit')

test('symbols', files('symbols.py'), args: meson.project_build_root(), suite: 'unit', depends: slotwire, timeout: 120)
