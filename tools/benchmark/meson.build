# slotwire-benchmark is installed as one file, like slotwire-accept, so its modules share one namespace. They may use only
# the standard library of Python 3.9.
configure_file(output: 'slotwire-benchmark', capture: true,
  input: ['options.py', 'search.py', 'text.py', 'plan.py', 'evidence.py',
          'hardware.py', 'agent.py', 'machine.py', 'servers.py',
          'page.py', '__main__.py'],
  command: ['sed', '-e', '1i #!/usr/bin/env python3', '-e', '/^#!/d', '-e', '/^from tools[.]/d',
            '-e', 's/^VERSION = .*/VERSION = "' + meson.project_version() + '"/', '@INPUT@'],
  install_dir: get_option('bindir'), install_mode: 'rwxr-xr-x', install_tag: 'config')
if cmocka.found()
  test('main/benchmark', find_program('benchmark_test.py'), suite: 'unit')
endif
