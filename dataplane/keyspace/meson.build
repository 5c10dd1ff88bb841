inc_keyspace = include_directories('.')

keyspace_sources = files(
  'bigstr.c', 'bigstr_read.c', 'claim.c', 'claim_queue.c', 'crowded.c', 'cut.c', 'cut_set.c', 'directory.c', 'directory_shrink.c', 'due.c', 'entry.c', 'entry_make.c', 'evict.c',
  'evict_pool.c', 'expire.c', 'expired_first.c', 'fill.c', 'flush.c', 'ghost.c', 'in_place.c', 'hash_slots.c', 'record_queue.c', 's3fifo.c', 's3fifo_queues.c', 's3fifo_route.c', 's3fifo_upkeep.c',
  'keyspace.c', 'ks_memory.c', 'lent.c', 'prefetch.c', 'read.c', 'read_copy.c', 'reservation.c', 'recycle.c', 'replace.c', 'retire.c', 'sample.c', 'scan.c', 'segment.c', 'shield.c',
  'slot.c', 'slot_lock.c', 'slot_walk.c', 'stamp.c', 'stock.c', 'track.c', 'validate.c', 'waiting.c', 'watch.c', 'write.c',
  'bigstr_defrag.c', 'defrag.c', 'defrag_status.c', 'free_pages.c', 'huge_pages.c', 'mover.c', 'numa_policy.c')
keyspace_lib = static_library('keyspace', keyspace_sources,
  include_directories: inc_keyspace,
  dependencies: common_dep)

keyspace_dep = declare_dependency(
  include_directories: inc_keyspace,
  link_with: keyspace_lib,
  dependencies: common_dep)

if cmocka.found()
  ks_test_lib = static_library('ks_test', 'testing/ks_test.c', dependencies: [keyspace_dep, cmocka])
  foreach name : ['bigstr', 'claim', 'cut', 'databases', 'directory', 'due', 'entry', 'evict', 'expired', 'fill', 'free_pages', 'prefetched_value', 'hash_slots', 'huge_pages', 'prefetch', 'keyspace_model', 'ks_memory', 'keyspace_race', 'replace', 'replace_race', 'reservation', 'retire', 's3fifo', 's3fifo_race', 'scan', 'slot', 'track', 'track_race', 'waiting', 'write']
    test('keyspace/' + name,
      executable(name + '_test', name + '_test.c', link_with: ks_test_lib,
        dependencies: [keyspace_dep, cmocka]),
      suite: name in ['claim', 'due', 'keyspace_race', 'replace_race', 'retire', 's3fifo_race', 'slot', 'track_race'] ? ['unit', 'race-tsan'] : 'unit', timeout: 120)
  endforeach
  test('keyspace/numa_policy',
    executable('numa_policy_test', 'numa_policy_test.c', dependencies: [keyspace_dep, cmocka]), suite: 'unit')
  test('keyspace/defrag',
    executable('defrag_test', 'defrag_test.c', link_with: ks_test_lib, dependencies: [keyspace_dep, cmocka]),
    suite: ['unit', 'race-tsan'], timeout: 120)
endif
