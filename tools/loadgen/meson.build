# slotwire-loadgen. The library is independent of the transport and of the clock.
maths = cc.find_library('m')
# The benchmarks also use statistics/. It is a separate include path, because headers here have the names of the node's.
histogram = static_library('histogram', 'statistics/histogram.c')
histogram_dep = declare_dependency(include_directories: 'statistics', link_with: histogram)
load_dep = declare_dependency(dependencies: [common_dep, maths, histogram_dep],
  link_with: static_library('load', 'arrivals.c', 'client.c', 'cycle.c', 'load.c', 'mix.c', 'reply_count.c', 'results.c',
    'router.c', 'template.c', 'topology.c', dependencies: [common_dep, histogram_dep]))
# Of the lcore's library it needs only the streams on kernel sockets, which spares building the commands.
loadgen_sources = files('main.c', 'options.c', 'transport_dpdk.c', 'transport_kernel.c',
  '../../dataplane/lcore/local_stream.c')
loadgen_deps = [load_dep, net_dep, tcp_dep, session_dep, drivers_dep, dpdk_headers, dpdk_link_dep,
                declare_dependency(include_directories: inc_lcore)]
if cmocka.found()
  foreach name : ['arrivals', 'cycle', 'load', 'mix', 'reply_count']
    test('bench/' + name, executable(name + '_test', name + '_test.c', dependencies: [cmocka, load_dep]), suite: 'unit')
  endforeach
endif
