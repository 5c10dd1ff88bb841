# The subdirectories depend on each other: they are one library and one layer.
inc_types = include_directories('.', 'encodings', 'rdb', 'string', 'list', 'set', 'zset', 'hash', 'stream')

json_sources = files('json/json_cbor.c', 'json/json_draft.c', 'json/json_index.c', 'json/json_node.c',
  'json/json_number.c', 'json/json_parse.c', 'json/json_path.c', 'json/json_regex.c', 'json/json_select.c',
  'json/json_text.c', 'json/json_token.c', 'json/json_tree.c', 'json/json_value.c', 'json/json_work.c',
  'json/regex_backtrack.c', 'json/regex_class.c', 'json/regex_nfa.c', 'json/regex_syntax.c', 'json/regex_work.c')
zset_sources = files('zset/frozen_zset.c', 'zset/zset.c', 'zset/zset_directory.c', 'zset/zset_index.c',
  'zset/zset_range.c', 'zset/zset_search.c', 'zset/zset_tree.c')
dict_sources = files('encodings/dict.c', 'encodings/dict_bucket.c', 'encodings/dict_directory.c',
  'encodings/dict_times.c', 'encodings/dict_walk.c')
pcre2 = dependency('libpcre2-8', version: '>=10.40')
types_needs = [common_dep, keyspace_dep, crypto, pcre2, cc.find_library('m')]
types_lib = static_library('types',
  'command_sink.c', 'digest.c', 'frozen.c', 'frozen_table.c', 'object.c', 'object_types.c', 'undo_log.c',
  dict_sources, 'encodings/listpack.c', 'encodings/listpack_finder.c', 'encodings/listpack_pairs.c',
  'encodings/listpack_backlen.c', 'encodings/ordered_map.c',
  'rdb/dump_payload.c', 'rdb/rdb_decode.c', 'rdb/rdb_encode.c', 'rdb/rdb_module.c', 'rdb/rdb_walk.c',
  'bloom/bloom.c', 'bloom/bloom_chunks.c', 'bloom/bloom_type.c', 'bloom/page_tree.c', 'bloom/rdb_bloom.c',
  json_sources, 'json/json_type.c', 'json/rdb_json.c',
  'string/bits.c', 'string/hll.c', 'string/string_undo.c',
  'list/frozen_list.c', 'list/list.c', 'list/list_type.c', 'list/quicklist.c', 'list/quicklist_compress.c',
  'list/quicklist_nodes.c', 'list/quicklist_read.c', 'list/quicklist_undo.c',
  'set/intset.c', 'set/set.c', 'set/set_type.c',
  'zset/geo.c', zset_sources, 'zset/zset_compact.c', 'zset/zset_type.c',
  'hash/hash.c', 'hash/hash_ttl.c', 'hash/hash_type.c', 'hash/hash_undo.c', 'hash/pair_times.c', 'hash/rdb_hash.c',
  'stream/frozen_groups.c', 'stream/frozen_stream.c', 'stream/rdb_stream.c', 'stream/rdb_stream_encode.c',
  'stream/xstream.c', 'stream/xstream_commands.c', 'stream/xstream_defrag.c', 'stream/xstream_group.c',
  'stream/xstream_idmp.c', 'stream/xstream_node.c', 'stream/xstream_type.c', 'stream/xstream_undo.c',
  include_directories: inc_types,
  dependencies: types_needs)

types_dep = declare_dependency(
  include_directories: inc_types,
  link_with: types_lib,
  dependencies: types_needs)

# With tiny nodes, small test documents become deep trees. Jansson is the reference.
json_tiny_dep = declare_dependency(
  compile_args: '-DJSON_TINY',
  link_with: static_library('json_tiny', json_sources, c_args: '-DJSON_TINY', dependencies: [common_dep, pcre2],
                            build_by_default: false),
  dependencies: [common_dep, pcre2, dependency('jansson'), cc.find_library('m')])
dict_fuzz_dep = declare_dependency(
  sources: [dict_sources, files('testing/dict_fuzz.c')], include_directories: inc_types,
  compile_args: '-DSW_TINY_THRESHOLDS', link_args: '-Wl,--wrap=malloc,--wrap=realloc',
  dependencies: [common_dep, keyspace_dep])
if get_option('fuzz')
  fuzzers += executable('types_dict_fuzz', dependencies: [dict_fuzz_dep, libfuzzer])
  fuzzers += executable('types_json_fuzz', 'testing/json_fuzz.c', dependencies: [json_tiny_dep, libfuzzer])
endif

# The fuzz target selects tiny nodes and steps at run time, as the simulator does.
zset_fuzz_dep = declare_dependency(
  sources: [zset_sources, files('frozen.c', 'testing/zset_fuzz.c')],
  compile_args: '-DSW_TINY_THRESHOLDS=1',
  link_args: '-Wl,--wrap=malloc,--wrap=calloc,--wrap=key_hash',
  dependencies: types_dep)
if get_option('fuzz')
  fuzzers += executable('types_zset_fuzz', dependencies: [zset_fuzz_dep, libfuzzer])
endif

if cmocka.found()
  test('types/zset_fuzz',
    executable('types_zset_fuzz_test', fuzz_random, dependencies: [zset_fuzz_dep, test_program]),
    args: '150', suite: 'unit')
  test('types/json_fuzz',
    executable('types_json_fuzz_test', fuzz_random, 'testing/json_fuzz.c', dependencies: [json_tiny_dep, test_program]),
    args: '3000', suite: 'unit')
  test('types/dict_fuzz',
    executable('types_dict_fuzz_test', fuzz_random, dependencies: [dict_fuzz_dep, test_program]),
    args: '50', suite: 'unit')
  test('types/json_draft',
    executable('types_json_draft_test', 'json/json_draft_test.c', link_args: '-Wl,--wrap=malloc',
               dependencies: [json_tiny_dep, test_program]),
    suite: ['unit', 'race-tsan'], timeout: 300)
  test('types/json_regex',
    executable('types_json_regex_test', 'json/json_regex_test.c', link_args: '-Wl,--wrap=malloc',
               dependencies: [json_tiny_dep, test_helpers, cmocka]),
    suite: 'unit')
  test('types/rdb_json',
    executable('types_rdb_json_test', 'json/rdb_json_test.c', dependencies: [types_dep, cmocka]), suite: 'unit')

  foreach path : ['bloom/bloom', 'string/bits', 'encodings/dict', 'digest', 'zset/geo', 'hash/hash', 'string/hll', 'set/intset',
                  'encodings/listpack', 'encodings/listpack_backlen', 'object', 'encodings/ordered_map', 'list/quicklist', 'hash/rdb_hash',
                  'stream/rdb_stream', 'rdb/rdb_value', 'zset/rdb_zset', 'set/set', 'stream/xstream', 'zset/zset']
    name = fs.name(path)
    test('types/' + name,
      executable('types_' + name + '_test', path + '_test.c', dependencies: [types_dep, cmocka]),
      suite: 'unit')
  endforeach
  rdb_seeds = []
  foreach name : [
    'bloom', 'hash', 'hash_listpack', 'hash_listpack_large', 'hash_listpack_ttl', 'hash_ttl', 'hash_ziplist', 'integer', 'intset', 'intset64',
    'intset_large', 'list', 'list_ziplist', 'lzf', 'plain_node', 'quicklist', 'quicklist2',
    'quicklist2_nodes', 'set', 'set_listpack', 'stream', 'stream_5', 'stream_7_2', 'stream_empty', 'string',
    'zipmap', 'zset', 'zset_listpack', 'zset_text', 'zset_ziplist']
    rdb_seeds += meson.current_source_dir() / 'testing/rdb_value_fuzz_seeds' / name
  endforeach
  # Its type byte means that in files of Valkey only, so it is none of those that make a file of Redis.
  valkey_seed = [meson.current_source_dir() / 'testing/rdb_value_fuzz_seeds' / 'hash_ttl_valkey']
  test('types/rdb_value_seeds',
    executable('types_rdb_value_replay', fuzz_replay, 'testing/rdb_value_fuzz.c',
               dependencies: [types_dep, test_program]),
    args: rdb_seeds + valkey_seed, suite: 'unit')
  test('types/bloom_seeds',
    executable('types_bloom_replay', fuzz_replay, 'testing/bloom_fuzz.c', dependencies: [types_dep, test_program]),
    args: files('testing/bloom_fuzz_seeds/header'), suite: 'unit')
  object_seeds = []
  foreach name : ['hash', 'list', 'set', 'zset']
    object_seeds += meson.current_source_dir() / 'testing/objects_fuzz_seeds' / name
  endforeach
  test('types/objects_seeds',
    executable('types_objects_replay', fuzz_replay, 'testing/objects_fuzz.c', dependencies: [types_dep, test_program]),
    args: object_seeds, suite: 'unit')
  test('types/xstream_seeds',
    executable('types_xstream_replay', fuzz_replay, 'testing/xstream_fuzz.c', dependencies: [types_dep, test_program]),
    args: [meson.current_source_dir() / 'testing/xstream_fuzz_seeds' / 'appends',
           meson.current_source_dir() / 'testing/xstream_fuzz_seeds' / 'groups'], suite: 'unit')
  if not sanitize
    test('types/xstream_alloc',
      executable('types_xstream_alloc_test', 'stream/xstream_alloc_test.c',
                 dependencies: [types_dep, cmocka]),
      suite: 'unit')
    test('types/alloc_failure',
      executable('types_alloc_failure_test', 'alloc_failure_test.c',
                 dependencies: [types_dep, cmocka]),
      suite: 'unit')
    test('types/rdb_alloc',
      executable('types_rdb_alloc_test', 'rdb/rdb_alloc_test.c', dependencies: [types_dep, test_program]),
      args: rdb_seeds, suite: 'unit')
  endif
endif

list_fuzz = declare_dependency(sources: files('testing/quicklist_fuzz.c'), dependencies: types_dep,
  link_args: '-Wl,--wrap=malloc,--wrap=calloc,--wrap=realloc')
test('types/quicklist_fuzz',
  executable('types_quicklist_fuzz_test', fuzz_random, dependencies: [list_fuzz, test_program]), args: '50', suite: 'unit')
if get_option('fuzz')
  fuzzers += executable('types_quicklist_fuzz', dependencies: [list_fuzz, libfuzzer])
endif

node_race_tests += {'types/page_tree_race': files('bloom/page_tree_race_test.c')}
node_race_tests += {'types/frozen': files('frozen_test.c')}

if get_option('fuzz')
  foreach name : ['bloom', 'hll', 'listpack', 'objects', 'rdb_value', 'xstream']
    fuzzers += executable('types_' + name + '_fuzz', 'testing' / name + '_fuzz.c', dependencies: [types_dep, libfuzzer])
  endforeach
endif
