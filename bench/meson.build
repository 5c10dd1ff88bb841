# The load generator and microbenchmarks; scripts/bench runs the comparisons.
# The sources are in tools/loadgen. The target is defined here because users' scripts build bench/slotwire-loadgen.
loadgen = executable('slotwire-loadgen', loadgen_sources, link_args: lto_link_args, dependencies: loadgen_deps)
# With "install: true", meson install --no-rebuild would fail for those who have built only the node.
meson.add_install_script('sh', '-c',
  'if [ -e "$0" ]; then install -v -D -m 755 -t "$DESTDIR$1" "$0"; else echo "Skipping $0, which is not built"; fi',
  loadgen.full_path(), get_option('prefix') / get_option('bindir'), install_tag: 'runtime')
executable('keyspace-bench', 'memory/keyspace_bench.c', link_args: lto_link_args,
  dependencies: [common_dep, keyspace_dep])
executable('slotwire-ping-probe', 'lib/ping_probe.c', dependencies: [common_dep, histogram_dep])
executable('slotwire-tls-load', 'network/tls/tls_load.c', dependencies: common_dep)
shared_module('slow_sync', 'persistence/aof/slow_sync.c', name_prefix: '', override_options: 'b_sanitize=none')
executable('slotwire-tls-storm', 'network/tls_storm/tls_storm.c', dependencies: common_dep)
executable('copy-bench', 'throughput/large_values/copy_bench.c', dependencies: common_dep)
executable('view-bench', 'cluster/view/view_bench.c', link_args: lto_link_args, dependencies: common_dep)
# Most of the node is in these, so in the optimised build each takes about as long to link as the node.
executable('rdb-load-bench', 'persistence/rdb_load/rdb_load_bench.c', dependencies: persistence_dep)
executable('snapshot-bench', 'persistence/snapshot/snapshot_bench.c', dependencies: test_node_dep)
executable('log-bench', 'replication/log_bench.c', dependencies: test_node_dep)
executable('slice-bench', 'memory/slice_bench.c', '../dataplane/lcore/defrag_cycle.c', include_directories: inc_lcore,
  dependencies: [test_node_dep, histogram_dep])
if not nodesim
  test('bench_help', find_program('table_test.py'), suite: 'unit')
endif
test('bench/suite', find_program('suite/suite_test.py'), suite: 'unit')
test('bench/hit_ratio', find_program('memory/hit_ratio/hit_ratio_test.py'), suite: 'unit')
subdir('workloads')
subdir('engine')
subdir('contention')
if cmocka.found()
  executable('tcp-links-bench', 'network/tcp_links/tcp_links_bench.c', include_directories: 'lib',
    dependencies: tcp_test_dep)
  executable('tcp-shared-bench', 'network/tcp_shared/tcp_shared_bench.c', dependencies: tcp_test_dep)
endif
link_relay = executable('link-relay', 'lib/link_relay.c', '../dataplane/tcp/testing/link_model.c',
  dependencies: [common_dep, test_helpers])
