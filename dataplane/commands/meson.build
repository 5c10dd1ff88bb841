# The command table, and a room for each kind of commands. A row stands in <family>.def, its handler in <family>.c or a
# file beside it.
command_rows = files(
  'strings/string.def', 'strings/bitmap.def', 'strings/hyperloglog.def',
  'json/json.def',
  'keys/generic.def', 'keys/dump.def', 'keys/migrate.def', 'keys/sort.def',
  'hashes/hash.def', 'hashes/field_ttl.def', 'lists/list.def', 'sets/set.def', 'streams/stream.def', 'zsets/zset.def', 'zsets/geo.def',
  'bloom/bloom.def',
  'server/hotkeys.def', 'server/module.def', 'server/scrub.def', 'server/server.def', 'server/capture.def', 'server/cluster.def', 'server/replication.def',
  'scripts/eval.def', 'scripts/function.def', 'sessions/acl.def', 'sessions/connection.def', 'sessions/pubsub.def', 'sessions/transactions.def')

families_h = custom_target('families.h',
  input: ['families.py'] + command_rows,
  output: 'families.h',
  command: [import('python').find_installation('python3'), '@INPUT0@', '@OUTPUT@', command_rows])

# In this order: a room includes only those above it.
command_rooms = {
  'strings': files('strings/bitfield.c', 'strings/bitmap.c', 'strings/bitop.c', 'strings/hyperloglog.c', 'strings/lcs.c',
    'strings/mset.c', 'strings/pfselftest.c', 'strings/set_options.c', 'strings/string.c', 'strings/string_edit.c', 'strings/string_conditional.c',
    'strings/string_increx.c', 'strings/string_lcs.c', 'strings/string_match.c',
    'strings/string_value.c'),
  'keys': files('keys/call_sort.c', 'keys/dump.c', 'keys/expire.c', 'keys/expire_time.c',
    'keys/generic.c', 'keys/keys_worker.c', 'keys/migrate.c', 'keys/migrate_budget.c', 'keys/migrate_link.c', 'keys/migrate_names.c',
    'keys/migrate_replicas.c', 'keys/migrate_transfer.c', 'keys/object_cmd.c', 'keys/propagate_stored.c',
    'keys/scan.c', 'keys/scan_elements.c', 'keys/sort.c', 'keys/sort_args.c', 'keys/sort_order.c'),
  'hashes': files('hashes/field_args.c', 'hashes/field_ttl.c', 'hashes/field_values.c', 'hashes/hash.c'),
  'lists': files('lists/list.c', 'lists/list_block.c', 'lists/list_index.c', 'lists/list_reserve.c'),
  'sets': files('sets/set.c', 'sets/set_algebra.c', 'sets/set_random.c'),
  'streams': files('streams/stream.c', 'streams/stream_args.c', 'streams/stream_delete.c', 'streams/stream_group.c', 'streams/stream_info.c',
    'streams/stream_pending.c', 'streams/stream_read.c', 'streams/stream_reclaim.c', 'streams/stream_says.c',
    'streams/stream_idmp.c', 'streams/stream_release.c', 'streams/stream_trim.c'),
  'zsets': files('zsets/geo.c', 'zsets/geo_parse.c', 'zsets/geo_search.c', 'zsets/zset.c', 'zsets/zset_algebra.c',
    'zsets/zset_args.c', 'zsets/zset_block.c', 'zsets/zset_pop.c', 'zsets/zset_range_cmd.c',
    'zsets/zset_rows.c'),
  'bloom': files('bloom/bloom_args.c', 'bloom/bloom_read.c', 'bloom/bloom_write.c'),
  'server': files('server/capture.c', 'server/cluster.c', 'server/clusterscan.c', 'server/command_docs.c', 'server/command_getkeys.c',
    'server/command_history.c',
    'server/config_cmd.c', 'server/databases.c', 'server/debug.c', 'server/debug_tests.c',
    'server/hotkeys_cmd.c', 'server/info.c',
    'server/info_node.c', 'server/info_tables.c', 'server/info_users.c',
    'server/introspect.c', 'server/latency_cmd.c', 'server/lolwut.c', 'server/memory_cmd.c',
    'server/module_cmd.c', 'server/reload.c', 'server/replica_wait.c', 'server/replication.c', 'server/replication_info.c',
    'server/restore_confirm.c', 'server/save_cmd.c', 'server/scrub_cmd.c',
    'server/server.c', 'server/server_worker.c', 'server/slot_stats_cmd.c', 'server/slowlog_cmd.c'),
  'scripts': files('scripts/eval.c', 'scripts/fcall.c', 'scripts/function.c', 'scripts/function_load.c', 'scripts/script_admit.c',
    'scripts/script_cache.c', 'scripts/script_header.c', 'scripts/script_log.c'),
  'sessions': files('sessions/acl.c', 'sessions/client.c', 'sessions/client_filter.c', 'sessions/client_list.c', 'sessions/client_unblock.c', 'sessions/connection.c',
    'sessions/pubsub.c', 'sessions/maint_notifications.c', 'sessions/tracking.c', 'sessions/tracking_slots.c', 'sessions/transactions.c'),
  'json': files('json/json_array.c', 'json/json_call.c', 'json/json_change.c', 'json/json_effects.c', 'json/json_get.c',
    'json/json_inspect.c', 'json/json_order.c', 'json/json_reply.c', 'json/json_scalar.c',
    'json/json_set.c', 'json/json_store.c', 'json/json_update.c'),
}
inc_commands = [include_directories('.')]
commands_sources = files('replayer.c', 'table.c', 'upcalls_register.c', 'worker_tables.c')
command_libs = []
foreach room, sources : command_rooms
  inc_commands += include_directories(room)
  commands_sources += sources
  command_libs += static_library('commands_' + room, sources, families_h,
    include_directories: inc_commands, dependencies: [repl_replica_dep, import_dep, feed_dep, scripts_dep])
endforeach
commands_lib = static_library('commands', 'replayer.c', 'table.c', 'upcalls_register.c', 'worker_tables.c', families_h,
  include_directories: inc_commands, dependencies: [repl_replica_dep, import_dep, feed_dep, scripts_dep])

commands_dep = declare_dependency(
  include_directories: inc_commands,
  sources: families_h,
  link_with: [commands_lib, command_libs],
  dependencies: [repl_replica_dep, import_dep, feed_dep, scripts_dep])

command_tests = {
  'strings': ['bitmap', 'hyperloglog', 'in_place', 'lcs', 'string', 'string_conditional'],
  'json': ['json', 'json_growth'],
  'keys': ['dump', 'expire_time', 'generic', 'migrate', 'migrate_budget', 'migrate_cluster', 'migrate_link', 'migrate_replicas', 'sort'],
  'hashes': ['field_ttl', 'hash'], 'lists': ['list'], 'sets': ['set'], 'streams': ['stream', 'stream_delete', 'stream_later', 'stream_reclaim'], 'zsets': ['geo', 'zset'],
  'bloom': ['bloom'],
  'server': ['capture', 'databases', 'defrag', 'replica_role', 'replica_wait', 'replication', 'restore_confirm', 'server', 'slot_stats', 'swapdb'],
  'scripts': ['bad_script', 'eval', 'function', 'script_eviction', 'script_isolation', 'script_level',
    'script_memory', 'script_rerun', 'script_rollback', 'script_slot', 'script_time', 'script_undo', 'short_script'],
  'sessions': ['acl', 'client', 'client_filter', 'client_memory', 'client_attrs', 'fanout', 'pubsub', 'maint_notifications', 'passwords', 'tracking',
    'transactions'],
}
foreach room, names : command_tests
  foreach name : names
    node_tests += {room + '/' + name: files(room / name + '_test.c')}
  endforeach
endforeach
node_tests += {'commands/replayer': files('replayer_test.c')}
node_race_tests += {
  'server/swapdb_race': files('server/swapdb_race_test.c'),
  'strings/string_race': files('strings/string_race_test.c'),
  'streams/stream_race': files('streams/stream_race_test.c'),
  'scripts/function_race': files('scripts/function_race_test.c'),
  'sessions/catch_up_race': files('sessions/catch_up_race_test.c'),
  'scripts/script_race': files('scripts/script_race_test.c'),
  'scripts/script_end_race': files('scripts/script_end_race_test.c'),
  'sessions/session_race': files('sessions/session_race_test.c'),
  'sessions/tracking_race': files('sessions/tracking_race_test.c'),
}
