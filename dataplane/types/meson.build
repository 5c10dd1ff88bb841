inc_types = include_directories('.')

types_needs = [common_dep, keyspace_dep, crypto, cc.find_library('m')]
types_lib = static_library('types',
  'bits.c', 'dict.c', 'digest.c', 'dump_payload.c', 'geo.c', 'hash.c', 'hash_ttl.c', 'hll.c', 'intset.c', 'list.c', 'listpack.c', 'listpack_pairs.c', 'object.c', 'quicklist.c',
  'rdb_decode.c', 'rdb_encode.c', 'rdb_hash.c', 'rdb_walk.c', 'set.c',
  'ordered_map.c', 'rdb_stream.c', 'rdb_stream_encode.c', 'xstream.c', 'xstream_group.c', 'xstream_idmp.c', 'xstream_node.c',
  'frozen.c', 'frozen_groups.c', 'frozen_list.c', 'frozen_stream.c', 'frozen_table.c',
  'command_sink.c', 'object_types.c', 'hash_type.c', 'list_type.c', 'set_type.c', 'zset_type.c',
  'xstream_type.c', 'xstream_commands.c', 'xstream_defrag.c',
  'skiplist.c', 'undo_log.c', 'zset.c', 'zset_compact.c', 'zset_range.c',
  include_directories: inc_types,
  dependencies: types_needs)

types_dep = declare_dependency(
  include_directories: inc_types,
  link_with: types_lib,
  dependencies: types_needs)

if cmocka.found()
  foreach name : ['bits', 'dict', 'digest', 'geo', 'hash', 'hll', 'intset', 'listpack', 'object', 'ordered_map', 'quicklist', 'rdb_hash', 'rdb_stream', 'rdb_value', 'rdb_zset',
                  'set', 'xstream', 'zset']
    test('types/' + name,
      executable('types_' + name + '_test', name + '_test.c', dependencies: [types_dep, cmocka]),
      suite: 'unit')
  endforeach
  rdb_seeds = []
  foreach name : [
    'hash', 'hash_listpack', 'hash_listpack_large', 'hash_listpack_ttl', 'hash_ttl', 'hash_ziplist', 'integer', 'intset', 'intset64',
    'intset_large', 'list', 'list_ziplist', 'lzf', 'plain_node', 'quicklist', 'quicklist2',
    'quicklist2_nodes', 'set', 'set_listpack', 'stream', 'stream_5', 'stream_7_2', 'stream_empty', 'string',
    'zipmap', 'zset', 'zset_listpack', 'zset_text', 'zset_ziplist']
    rdb_seeds += meson.current_source_dir() / 'testing/rdb_value_fuzz_seeds' / name
  endforeach
  # Its type byte means that in files of Valkey only, so it is none of those that make a file of Redis.
  valkey_seed = [meson.current_source_dir() / 'testing/rdb_value_fuzz_seeds' / 'hash_ttl_valkey']
  test('types/rdb_value_seeds',
    executable('types_rdb_value_replay', fuzz_replay, 'testing/rdb_value_fuzz.c',
               dependencies: types_dep),
    args: rdb_seeds + valkey_seed, suite: 'unit')
  object_seeds = []
  foreach name : ['hash', 'list', 'set', 'zset']
    object_seeds += meson.current_source_dir() / 'testing/objects_fuzz_seeds' / name
  endforeach
  test('types/objects_seeds',
    executable('types_objects_replay', fuzz_replay, 'testing/objects_fuzz.c', dependencies: types_dep),
    args: object_seeds, suite: 'unit')
  test('types/xstream_seeds',
    executable('types_xstream_replay', fuzz_replay, 'testing/xstream_fuzz.c', dependencies: types_dep),
    args: [meson.current_source_dir() / 'testing/xstream_fuzz_seeds' / 'appends',
           meson.current_source_dir() / 'testing/xstream_fuzz_seeds' / 'groups'], suite: 'unit')
  if not sanitize
    test('types/xstream_alloc',
      executable('types_xstream_alloc_test', 'xstream_alloc_test.c',
                 dependencies: [types_dep, cmocka]),
      suite: 'unit')
    test('types/alloc_failure',
      executable('types_alloc_failure_test', 'alloc_failure_test.c',
                 dependencies: [types_dep, cmocka]),
      suite: 'unit')
    test('types/rdb_alloc',
      executable('types_rdb_alloc_test', 'rdb_alloc_test.c', dependencies: [types_dep, test_helpers]),
      args: rdb_seeds, suite: 'unit')
  endif
endif

node_race_tests += {'types/frozen': files('frozen_test.c')}

if get_option('fuzz')
  foreach name : ['hll', 'listpack', 'objects', 'rdb_value', 'xstream']
    fuzzers += executable('types_' + name + '_fuzz', 'testing' / name + '_fuzz.c', dependencies: [types_dep, libfuzzer])
  endforeach
endif
