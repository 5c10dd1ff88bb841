# The subdirectories depend on each other: they are one library and one layer.
inc_session = include_directories('.', 'clients', 'pubsub', 'tracking')

session_needs = [common_dep, resp_dep, keyspace_dep]
session_sources = files(
  'visit.c', 'worker.c',
  'clients/client_memory.c', 'clients/client_names.c', 'clients/client_stats.c', 'clients/describe.c', 'clients/gather.c',
  'clients/fanout.c', 'clients/held_replies.c', 'clients/meter.c', 'clients/monitor.c', 'clients/park.c',
  'clients/pause.c', 'clients/peer_index.c',
  'clients/query_size.c', 'clients/session.c', 'clients/session_input.c', 'clients/session_limits.c', 'clients/session_user.c',
  'clients/transaction.c', 'clients/validate.c',
  'pubsub/backlog.c', 'pubsub/catch_up.c', 'pubsub/ended.c', 'pubsub/channels.c', 'pubsub/delivery.c', 'pubsub/lag.c', 'pubsub/publish.c',
  'pubsub/recent.c', 'pubsub/subscribe.c',
  'tracking/invalidate.c', 'tracking/tracked_keys.c', 'tracking/tracked_prefixes.c', 'tracking/tracking.c')
session_lib = static_library('session', session_sources,
  include_directories: inc_session,
  dependencies: session_needs)

session_dep = declare_dependency(
  include_directories: inc_session,
  link_with: session_lib,
  dependencies: session_needs)

if cmocka.found()
  foreach name : ['clients/query_size', 'clients/session', 'pubsub/channels_race', 'pubsub/lag']
    test(name,
      executable(name.underscorify() + '_test', name + '_test.c', link_with: test_stream_lib,
                 dependencies: [session_dep, cmocka]),
      suite: name == 'pubsub/channels_race' ? ['unit', 'race-tsan'] : 'unit')
  endforeach
endif
