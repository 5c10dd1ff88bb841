inc_repl_replica = include_directories('.')

repl_replica_sources = files('dual_channel.c', 'stream_buffer.c',
  'follower.c', 'follower_apply.c',
  'follower_batch.c', 'follower_frame.c', 'follower_guard.c', 'follower_inspect.c', 'follower_load.c',
  'follower_moves.c', 'follower_scrub.c', 'follower_session.c', 'follower_ttl.c')
repl_replica_lib = static_library('repl_replica', repl_replica_sources,
  include_directories: inc_repl_replica,
  dependencies: scrub_dep)

repl_replica_dep = declare_dependency(
  include_directories: inc_repl_replica,
  link_with: repl_replica_lib,
  dependencies: scrub_dep)

node_tests += {
  'replica/follower': files('follower_test.c'),
  'replica/follower_batch': files('follower_batch_test.c'),
  'replica/follower_commands': files('follower_commands_test.c'),
  'replica/follower_errors': files('follower_errors_test.c'),
  'replica/follower_load': files('follower_load_test.c'),
  'replica/follower_ttl': files('follower_ttl_test.c'),
}
node_race_tests += {'replica/follower_race': files('follower_race_test.c')}
