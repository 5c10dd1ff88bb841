inc_bus = include_directories('.')

bus_lib = static_library('bus', 'bus_auth.c', 'bus_link.c', 'bus_read.c', 'bus_shard.c', 'bus_write.c',
  include_directories: inc_bus,
  dependencies: session_dep)

bus_dep = declare_dependency(
  include_directories: inc_bus,
  link_with: bus_lib,
  dependencies: session_dep)

# For race tests here and in tests/race/.
bus_peers_lib = static_library('bus_peers', 'testing/bus_peers.c',
  dependencies: [bus_dep, test_helpers],
  build_by_default: false)
bus_peers_dep = declare_dependency(link_with: [bus_peers_lib, test_stream_lib],
  dependencies: bus_dep)

if cmocka.found()
  foreach name : ['bus_life', 'bus_link', 'bus_packed', 'bus_publish', 'bus_reserved']
    test('bus/' + name,
      executable(name + '_test', name + '_test.c', 'testing/bus_bench.c',
                 link_with: test_stream_lib,
                 dependencies: [bus_dep, cmocka]),
      suite: 'unit')
  endforeach
  test('bus/bus_auth',
    executable('bus_auth_test', 'bus_auth_test.c', 'testing/bus_bench.c', link_with: [test_tls_lib, test_stream_lib],
               dependencies: [bus_dep, cmocka]),
    suite: ['unit', 'race-tsan'])
  test('bus/bus_race',
    executable('bus_race_test', 'bus_race_test.c', dependencies: [bus_peers_dep, cmocka]),
    suite: ['unit', 'race-tsan'], timeout: 120)
endif
