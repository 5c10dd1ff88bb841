inc_resp = include_directories('.')

resp_lib = static_library('resp', 'error_counts.c', 'parse.c', 'reply.c',
  include_directories: inc_resp,
  dependencies: common_dep)

resp_dep = declare_dependency(
  include_directories: inc_resp,
  link_with: resp_lib,
  dependencies: common_dep)

if cmocka.found()
  foreach name : ['parse', 'reply', 'short_command']
    test('resp/' + name,
      executable('resp_' + name + '_test', name + '_test.c', dependencies: [resp_dep, cmocka]),
      suite: 'unit')
  endforeach
endif

if get_option('fuzz')
  fuzzers += executable('resp_parse_fuzz', 'testing/parse_fuzz.c', dependencies: [resp_dep, libfuzzer])
endif
