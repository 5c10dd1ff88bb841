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

foreach name, seed_names : {'dhcp': ['ack', 'nak', 'overload', 'routes'], 'router_advert': ['mtu', 'routers']}
  seeds = []
  foreach seed : seed_names
    seeds += files('testing' / name + '_fuzz_seeds' / seed)
  endforeach
  test('autoconf/' + name + '_seeds',
    executable(name + '_replay', fuzz_replay, 'testing' / name + '_fuzz.c', dependencies: [autoconf_dep, test_program]),
    args: seeds, suite: 'unit')
  if get_option('fuzz')
    fuzzers += executable(name + '_fuzz', 'testing' / name + '_fuzz.c', dependencies: [autoconf_dep, libfuzzer])
  endif
endforeach
