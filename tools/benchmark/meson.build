# slotwire-benchmark is installed as one file, like slotwire-accept, so its modules share one namespace. They may use only
# the standard library of Python 3.9.
configure_file(output: 'slotwire-benchmark', capture: true,
  input: ['benchmark_options.py', 'benchmark_search.py', 'benchmark_text.py', 'benchmark_plan.py', 'benchmark_evidence.py',
          'benchmark_hardware.py', 'benchmark_agent.py', 'benchmark_machine.py', 'benchmark_servers.py',
          'benchmark_page.py', 'slotwire_benchmark.py'],
  command: ['sed', '-e', '1i #!/usr/bin/env python3', '-e', '/^#!/d', '-e', '/^from benchmark_/d',
            '-e', 's/^VERSION = .*/VERSION = "' + meson.project_version() + '"/', '@INPUT@'],
  install_dir: get_option('bindir'), install_mode: 'rwxr-xr-x', install_tag: 'config')
if cmocka.found()
  test('main/benchmark', find_program('benchmark_test.py'), suite: 'unit')
endif
