inc_autoconf = include_directories('.')

autoconf_lib = static_library('autoconf', 'dhcp_client.c', 'dhcp_message.c', 'router_advert.c', 'router_list.c',
  dependencies: common_dep)

autoconf_dep = declare_dependency(include_directories: inc_autoconf, link_with: autoconf_lib, dependencies: common_dep)

if cmocka.found()
  foreach name : ['dhcp_client', 'dhcp_message', 'router_list']
    test('autoconf/' + name,
      executable(name + '_test', name + '_test.c', dependencies: [autoconf_dep, cmocka]),
      suite: 'unit')
  endforeach
endif

# Each fuzzer has its parser and its state machine compiled in, so that their branches guide it.
foreach name, fuzzer : {
  'dhcp': {'sources': ['dhcp_client.c', 'dhcp_message.c'], 'seeds': ['ack', 'nak', 'overload', 'routes']},
  'router_advert': {'sources': ['router_advert.c', 'router_list.c'], 'seeds': ['mtu', 'routers']},
}
  seeds = []
  foreach seed : fuzzer['seeds']
    seeds += files('testing' / name + '_fuzz_seeds' / seed)
  endforeach
  test('autoconf/' + name + '_seeds',
    executable(name + '_replay', fuzz_replay, 'testing' / name + '_fuzz.c', dependencies: [autoconf_dep, test_program]),
    args: seeds, suite: 'unit')
  if get_option('fuzz')
    fuzz_flags = '-fsanitize=fuzzer,address,undefined'
    fuzzers += executable(name + '_fuzz', 'testing' / name + '_fuzz.c', fuzzer['sources'],
      c_args: fuzz_flags, link_args: fuzz_flags, include_directories: inc_autoconf, dependencies: common_dep)
  endif
endforeach
