# The contention model (docs/performance/contention.md). The node's code is compiled again, with ThreadSanitizer's
# instrumentation but without its runtime: hooks.c takes its place.
if sanitize or get_option('fuzz')
  subdir_done()
endif
contention_sources = []
foreach path : run_command('sources.sh', check: true).stdout().split()
  contention_sources += files('../..' / path)
endforeach
contention_args = ['-fno-lto', '-U_FORTIFY_SOURCE']
contention_node = static_library('contention_node', contention_sources,
  c_args: contention_args + ['-fsanitize=thread', '-g1', '-w', '-include', meson.current_source_dir() / 'instrument.h'] +
    (cc.get_id() == 'gcc' ? ['--param=tsan-instrument-func-entry-exit=0'] : []),
  override_options: ['optimization=g'], dependencies: lcore_dep, build_by_default: false)

contention_link_args = ['-no-pie', '-fno-lto']
foreach name : ['aligned_alloc', 'calloc', 'clock_gettime', 'getrandom', 'nanosleep', 'qsbr_grace_begin', 'sched_yield', 'syscall']
  contention_link_args += '-Wl,--wrap=' + name
endforeach
# As objects, the instrumented files take precedence over their ordinary builds in the libraries.
contention_model = executable('contention-model', 'cores.c', 'hooks.c', 'lines.c', 'model.c', 'offered.c', engine_node_sources,
  objects: contention_node.extract_all_objects(recursive: false), include_directories: '../engine',
  c_args: contention_args, link_args: contention_link_args, link_with: [clients, histogram],
  dependencies: [quick_deps, cc.find_library('m')], pie: false, build_by_default: false)
test('bench/contention', find_program('check.py'), args: contention_model, suite: 'unit', timeout: 120)
