# The lcore loop on simulated ports, linked like the node. scripts/bench engine builds these programs.
clients = static_library('clients', 'clients.c', 'clients_frames.c', 'clients_workload.c',
  'request_kinds.c', 'requests.c',
  include_directories: '..', dependencies: [common_dep, net_dep, tcp_dep, dpdk_headers, workload_dep])
engine_node_sources = files('engine_node.c', 'engine_options.c', 'engine_port.c', 'engine_tls.c')
engine_sources = engine_node_sources + files('engine_bench.c', 'engine_peer.c', 'engine_primary.c', 'engine_replica.c',
  'engine_samples.c', 'engine_stages.c', 'engine_writer.c')
engine_deps = [common_dep, net_dep, tcp_dep, lcore_dep, drivers_dep, dpdk_headers, dpdk_link_dep, maths, workload_dep]
executable('engine-bench', engine_sources, link_args: lto_link_args, link_with: [clients, histogram],
  dependencies: engine_deps, build_by_default: false)
executable('engine-count', engine_sources, 'engine_exact.c', link_args: lto_link_args, link_with: [clients, histogram],
  dependencies: engine_deps, build_by_default: false)
# The per-stage variants recompile lcore/batch.c with cycle counters.
stages_sources = engine_sources + files('../../dataplane/lcore/batch.c')
stages_args = ['-include', meson.current_source_dir() / 'engine_stages.h']
executable('engine-stages', stages_sources, c_args: stages_args, link_args: lto_link_args,
  link_with: [clients, histogram], dependencies: engine_deps, build_by_default: false)
# Variants without LTO, which link in seconds instead of minutes.
quick_deps = [engine_deps, test_program]
engine_quick = executable('engine-bench-quick', engine_sources, link_with: [clients, histogram],
  dependencies: quick_deps, build_by_default: false)
if not sanitize
  test('bench/engine_runs', find_program('engine_runs_test.sh'), args: engine_quick, suite: 'unit')
endif
executable('engine-count-quick', engine_sources, 'engine_exact.c', link_with: [clients, histogram],
  dependencies: quick_deps, build_by_default: false)
executable('engine-stages-quick', stages_sources, c_args: stages_args, link_with: [clients, histogram],
  dependencies: quick_deps, build_by_default: false)
if cmocka.found()
  foreach name, dependencies : {'engine_client': [], 'request_kinds': [common_dep],
                                'requests': [common_dep]}
    test('bench/' + name, executable(name + '_test', name + '_test.c', link_with: clients,
      dependencies: [cmocka, dependencies, maths]), suite: 'unit')
  endforeach
  test('bench/clients', executable('clients_test', 'clients_test.c', link_with: [clients, histogram],
    include_directories: '..', dependencies: [tcp_dep, net_test_dep, maths]), suite: 'unit')
endif
