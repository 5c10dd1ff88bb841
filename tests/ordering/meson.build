# The model checker (model.h) and its scenarios. The code under test is compiled again, with ThreadSanitizer's
# instrumentation but without its runtime: model_hooks.c takes its place.
ordering_needs = [common_dep, keyspace_dep, repl_log_dep]
ordering_args = ['-fno-lto', '-U_FORTIFY_SOURCE']
instrumented_args = ordering_args + ['-fsanitize=thread', '--param=tsan-instrument-func-entry-exit=0', '-Wno-shadow',
  '-include', meson.current_source_dir() / 'model_atomics.h']

# SW_SANITIZE selects malloc() for entries, and atomic loads instead of vector loads for buckets.
ordering_keyspace = static_library('ordering_keyspace', keyspace_sources, 'keyspace_scenarios.c',
  c_args: instrumented_args + '-DSW_SANITIZE=1', override_options: ['optimization=1', 'werror=false'],
  dependencies: ordering_needs, build_by_default: false)
ordering_others = static_library('ordering_others',
  'litmus_scenarios.c', 'mailbox_scenarios.c', 'qsbr_scenarios.c', 'log_scenarios.c',
  '../../common/buffers/byte_chain.c', '../../common/memory/chain_table.c', '../../common/log/log_ring.c',
  '../../common/mail/mailbox.c', '../../common/memory/qsbr.c',
  '../../dataplane/replication/log/repl_feed.c', '../../dataplane/replication/log/repl_log.c',
  '../../dataplane/replication/log/repl_bundle.c', '../../dataplane/replication/log/repl_merge.c',
  '../../dataplane/replication/log/repl_pending.c', '../../dataplane/session/pubsub/channels.c',
  c_args: instrumented_args, override_options: ['optimization=1', 'werror=false'],
  dependencies: ordering_needs, build_by_default: false)

ordering_wraps = []
foreach name : ['malloc', 'calloc', 'aligned_alloc', 'realloc', 'free', 'check_failed', 'slot_lock_wait', 'slot_reader_wait']
  ordering_wraps += '-Wl,--wrap=' + name
endforeach
# As objects, the instrumented files take precedence over their ordinary builds in the libraries.
ordering_test = executable('ordering_test',
  'model_hooks.c', 'model_main.c', 'model_memory.c', 'model_search.c', 'model_shadow.c',
  objects: [ordering_keyspace.extract_all_objects(recursive: false), ordering_others.extract_all_objects(recursive: false)],
  c_args: ordering_args, link_args: ordering_wraps, dependencies: [ordering_needs, test_program])

foreach name : ['litmus', 'keyspace', 'mailbox', 'log', 'qsbr']
  test('ordering/' + name, ordering_test, args: name, suite: 'race', timeout: 120)
endforeach
