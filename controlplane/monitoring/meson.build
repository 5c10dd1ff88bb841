inc_monitoring = include_directories('.')

monitoring_lib = static_library('monitoring',
  'http_loopback.c', 'http_request.c', 'http_server.c', 'http_router.c', 'prometheus.c', 'prometheus_info.c',
  include_directories: inc_monitoring,
  dependencies: links_dep)

monitoring_dep = declare_dependency(include_directories: inc_monitoring, link_with: monitoring_lib,
  dependencies: links_dep)

if cmocka.found()
  foreach name : ['http_request', 'prometheus_info']
    test('monitoring/' + name,
      executable(name + '_test', name + '_test.c', dependencies: [monitoring_dep, cmocka]),
      suite: 'unit')
  endforeach
endif

http_seeds = 'testing/http_request_fuzz_seeds'
test('monitoring/http_request_seeds',
  executable('http_request_replay', fuzz_replay, 'testing/http_request_fuzz.c', dependencies: [monitoring_dep, test_program]),
  args: files(http_seeds / 'absolute', http_seeds / 'post', http_seeds / 'scrape'), suite: 'unit')

if get_option('fuzz')
  fuzzers += executable('http_request_fuzz', 'testing/http_request_fuzz.c',
    dependencies: [monitoring_dep, libfuzzer])
endif
