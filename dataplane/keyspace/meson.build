# One library. The layers of its directories are in docs/internals/architecture.md.
inc_keyspace = include_directories('.', 'access', 'defrag', 'entries', 'eviction', 'expiry', 'index', 'lifecycle',
  'locks', 'memory', 'observers', 'reclaim', 'scan', 'segments', 'state')

keyspace_sources = files('key.c',
  'access/entry_make.c', 'access/flush.c', 'access/in_place.c', 'access/prefetch.c', 'access/read.c',
  'access/replace.c', 'access/shared_read.c', 'access/shield.c', 'access/write.c',
  'defrag/bigstr_defrag.c', 'defrag/defrag.c', 'defrag/defrag_status.c',
  'entries/bigstr.c', 'entries/bigstr_read.c', 'entries/entry.c',
  'eviction/evict.c', 'eviction/evict_pool.c', 'eviction/expired_first.c', 'eviction/ghost.c',
  'eviction/record_queue.c', 'eviction/s3fifo.c', 'eviction/s3fifo_queues.c', 'eviction/s3fifo_route.c',
  'eviction/s3fifo_upkeep.c',
  'expiry/due.c', 'expiry/expire.c', 'expiry/expiry_means.c', 'expiry/expiry_pass.c',
  'index/deadlines.c', 'index/directory.c', 'index/directory_shrink.c',
  'lifecycle/fill.c', 'lifecycle/keyspace.c', 'lifecycle/validate.c',
  'locks/claim.c', 'locks/hot_slot.c', 'locks/slot.c', 'locks/stamp.c', 'locks/turn.c',
  'memory/free_pages.c', 'memory/huge_pages.c', 'memory/ks_memory.c', 'memory/lent.c', 'memory/mover.c',
  'memory/numa_policy.c', 'memory/prefault.c',
  'observers/cut.c', 'observers/cut_set.c', 'observers/track.c', 'observers/waiting.c', 'observers/watch.c',
  'reclaim/crowded.c', 'reclaim/reclaim.c',
  'scan/sample.c', 'scan/scan.c', 'scan/slot_walk.c',
  'segments/segment.c', 'segments/stock.c',
  'state/claim_queue.c', 'state/hash_slots.c', 'state/ownership.c', 'state/recycle.c', 'state/reservation.c',
  'state/module_keys.c', 'state/retire.c', 'state/slot_due.c', 'state/slot_lock.c', 'state/slot_pick.c',
  'state/totals.c')
numa = dependency('numa')
keyspace_lib = static_library('keyspace', keyspace_sources,
  include_directories: inc_keyspace,
  dependencies: [common_dep, numa])

keyspace_dep = declare_dependency(
  include_directories: inc_keyspace,
  link_with: keyspace_lib,
  dependencies: common_dep)

if cmocka.found()
  ks_test_lib = static_library('ks_test', 'testing/ks_test.c', dependencies: [keyspace_dep, cmocka])
  with_threads = ['claim', 'defrag', 'due', 'keyspace_race', 'replace_race', 'retire', 's3fifo_race', 'slot', 'track_race']
  foreach path : [
    'access/prefetch', 'access/prefetched_value', 'access/replace', 'access/replace_race', 'access/write',
    'defrag/defrag', 'entries/bigstr', 'entries/entry', 'eviction/evict', 'eviction/s3fifo', 'eviction/s3fifo_race',
    'expiry/due', 'expiry/expired', 'index/directory', 'lifecycle/databases', 'lifecycle/fill',
    'lifecycle/keyspace_model', 'lifecycle/keyspace_race', 'locks/claim', 'locks/hot_slot', 'locks/slot',
    'memory/free_pages', 'memory/huge_pages', 'memory/ks_memory', 'memory/prefault', 'observers/cut',
    'observers/track', 'observers/track_race',
    'observers/waiting', 'reclaim/retire', 'scan/scan', 'state/hash_slots', 'state/reservation']
    name = path.split('/')[1]
    test('keyspace/' + name,
      executable(name + '_test', path + '_test.c', link_with: ks_test_lib, dependencies: [keyspace_dep, cmocka]),
      suite: name in with_threads ? ['unit', 'race-tsan'] : 'unit', timeout: 120)
  endforeach
  test('keyspace/size_classes',
    executable('size_classes_test', 'memory/size_classes_test.c', link_args: '-Wl,--wrap=nallocx',
      dependencies: [keyspace_dep, cmocka]), suite: 'unit')
  test('keyspace/numa_policy',
    executable('numa_policy_test', 'memory/numa_policy_test.c', dependencies: [keyspace_dep, cmocka]), suite: 'unit')
endif
