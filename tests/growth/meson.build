# The growth test (docs/internals/testing.md). It links the node's ordinary objects.
if sanitize or get_option('fuzz')
  subdir_done()
endif
valgrind = dependency('valgrind', required: false)
if arm64 or cc.get_define('__AVX512F__', args: '-march=' + get_option('march')) != ''
  growth_args = ['--skip', 'it requires an x86-64 build without AVX-512, such as -Dmarch=x86-64-v3']
elif not valgrind.found() or not fs.exists(valgrind.get_variable('libdir') / 'valgrind/libcoregrind-amd64-linux.a')
  growth_args = ['--skip', 'Valgrind and its libraries for tools were not installed when the build was configured']
else
  # A Valgrind tool has no libc and a fixed address, so the project's flags do not apply.
  growth_counter = custom_target('growth_counter', input: 'counter.c', output: 'counter',
    command: [cc.cmd_array(), '@INPUT@', '-o', '@OUTPUT@', '-O2', '-Wall', '-fno-stack-protector', '-fno-builtin', '-fno-pie',
      '-DVGA_amd64', '-DVGO_linux', '-DVGP_amd64_linux', '-isystem', valgrind.get_variable('includedir'),
      '-static', '-nostdlib', '-u', '_start', '-Wl,--build-id=none,-Ttext-segment=' + valgrind.get_variable('valt_load_address'),
      '-L' + valgrind.get_variable('libdir') / 'valgrind', '-lcoregrind-amd64-linux', '-lvex-amd64-linux', '-lgcc',
      '-lgcc-sup-amd64-linux'])
  growth_args = [growth_counter, executable('probe', 'probe.c', build_by_default: false,
    link_args: '-Wl,--wrap=mallctl,--wrap=session_cron,--wrap=session_validate,--wrap=script_undo_rollback',
    dependencies: [test_node_dep, test_program])]
  totals_args = [growth_counter, executable('totals', 'totals.c', build_by_default: false,
    dependencies: [test_node_dep, admin_dep, test_program])]
endif
test('commands/growth_totals', files('totals.py'), args: get_variable('totals_args', growth_args), suite: 'unit', timeout: 300)
test('commands/growth', files('run.py'), args: growth_args + ['--dimensions', 'elements,keys,clients'], suite: 'unit', timeout: 300)
foreach dimension : ['arguments', 'positions', 'rollback', 'subscriptions']
  test('commands/growth_' + dimension, files('run.py'), args: growth_args + ['--dimensions', dimension], suite: 'unit', timeout: 300)
endforeach
