inc_net = include_directories('.')

net_sources = files(
  'autoconf.c', 'autoconf_frames.c',
  'arp.c', 'eth.c', 'floating.c', 'flow.c', 'flow_frame.c', 'fragment_out.c', 'icmp4.c', 'icmp6.c', 'icmp_reply.c', 'ip4.c',
  'ip6.c', 'ip6_headers.c', 'ip_deliver.c', 'mld.c', 'ndp.c', 'neigh.c', 'net_buf.c',
  'net_checksum.c', 'net_output.c', 'netif.c', 'reassembly.c', 'route.c', 'trunk.c')
net_sources += files('conflict.c', 'host.c', 'icmp_error.c', 'ip4_options.c', 'proxy_arp.c', 'udp.c')
net_lib = static_library('net', net_sources,
  include_directories: inc_net, c_pch: dpdk_pch,
  dependencies: [common_dep, dpdk_headers])

net_dep = declare_dependency(
  include_directories: inc_net,
  link_with: net_lib,
  dependencies: [common_dep, dpdk_headers])

if cmocka.found()
  # Tests run EAL in the process, linked with the shared libraries of DPDK.
  dpdk_test_dep = dependency('libdpdk')
  net_test_lib = static_library('net_test', 'testing/test_frame.c', 'testing/test_port.c',
    dependencies: [net_dep, dpdk_test_dep])
  net_test_dep = declare_dependency(
    link_with: net_test_lib,
    dependencies: [net_dep, dpdk_test_dep, cmocka])

  foreach name : ['floating', 'flow', 'icmp', 'ip4', 'ip6', 'neigh', 'net_checksum',
    'net_exhaustion', 'net_output', 'reassembly', 'receive', 'host', 'trunk']
    test('net/' + name,
      executable(name + '_test', name + '_test.c', dependencies: net_test_dep),
      suite: 'unit')
  endforeach
  test('net/autoconf', executable('autoconf_test', 'autoconf_test.c', dependencies: net_test_dep), suite: 'unit')
  test('net/fuzz_seeds',
    executable('net_fuzz_replay', fuzz_replay, 'testing/net_fuzz.c', dependencies: net_test_dep),
    args: files(
      'testing/net_fuzz_seeds/conflict', 'testing/net_fuzz_seeds/host4', 'testing/net_fuzz_seeds/host6',
      'testing/net_fuzz_seeds/autoconf',
      'testing/net_fuzz_seeds/arp', 'testing/net_fuzz_seeds/extensions6', 'testing/net_fuzz_seeds/fragments4',
      'testing/net_fuzz_seeds/fragments6', 'testing/net_fuzz_seeds/icmp4', 'testing/net_fuzz_seeds/icmp6',
      'testing/net_fuzz_seeds/link', 'testing/net_fuzz_seeds/ndp', 'testing/net_fuzz_seeds/tcp4', 'testing/net_fuzz_seeds/tcp6'),
    suite: 'unit')
endif

if get_option('fuzz')
  fuzzers += executable('net_fuzz', 'testing/net_fuzz.c', 'testing/test_frame.c', 'testing/test_port.c',
    dependencies: [net_dep, dependency('libdpdk'), libfuzzer])
endif
