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

# The sources are compiled into the fuzzer, so that their branches guide it.
if get_option('fuzz')
  fuzz_flags = '-fsanitize=fuzzer,address,undefined'
  fuzzers += executable('resp_parse_fuzz', 'testing/parse_fuzz.c', 'parse.c', '../../common/words.c',
    c_args: fuzz_flags, link_args: fuzz_flags, dependencies: common_dep)
endif
