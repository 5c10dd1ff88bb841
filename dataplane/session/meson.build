inc_session = include_directories('.')

session_needs = [common_dep, resp_dep, keyspace_dep]
session_sources = files(
  'bus_link.c', 'bus_read.c', 'bus_write.c',
  'channels.c', 'client_memory.c', 'client_names.c', 'delivery.c', 'describe.c', 'gather.c', 'invalidate.c', 'lag.c', 'monitor.c', 'publish.c', 'session.c',
  'session_input.c', 'session_limits.c', 'session_user.c', 'subscribe.c', 'tracked_keys.c', 'tracked_prefixes.c', 'tracking.c', 'transaction.c', 'unix_stream.c',
  'validate.c', 'visit.c', 'worker.c')
session_lib = static_library('session', session_sources,
  include_directories: inc_session,
  dependencies: session_needs)

session_dep = declare_dependency(
  include_directories: inc_session,
  link_with: session_lib,
  dependencies: session_needs)

# For tests here and in commands/.
session_test_lib = test_stream_lib

# For race tests here and in tests/race/.
bus_peers_lib = static_library('bus_peers', 'bus_peers.c',
  dependencies: session_dep,
  build_by_default: false)
bus_peers_dep = declare_dependency(link_with: [bus_peers_lib, session_test_lib],
  dependencies: session_dep)

if cmocka.found()
  foreach name : ['lag', 'unix_stream']
    test('session/' + name,
      executable(name + '_test', name + '_test.c', dependencies: [session_dep, cmocka]),
      suite: 'unit')
  endforeach
endif

if cmocka.found()
  foreach name : ['bus_life', 'bus_link']
    test('session/' + name,
      executable('session_' + name + '_test', name + '_test.c', 'bus_bench.c',
                 link_with: session_test_lib,
                 dependencies: [session_dep, cmocka]),
      suite: 'unit')
  endforeach
  test('session/bus_race',
    executable('session_bus_race_test', 'bus_race_test.c',
               dependencies: [bus_peers_dep, cmocka]),
    suite: ['unit', 'race-tsan'])
  foreach name : ['channels_race', 'session']
    test('session/' + name,
      executable('session_' + name + '_test', name + '_test.c',
                 link_with: session_test_lib,
                 dependencies: [session_dep, cmocka]),
      suite: name == 'channels_race' ? ['unit', 'race-tsan'] : 'unit')
  endforeach
endif
