configure_file(output: 'slotwire-benchmark', command: make_zipapp,
  input: ['__init__.py', '__main__.py', 'agent.py', 'evidence.py', 'hardware.py', 'machine.py', 'options.py', 'page.py',
          'plan.py', 'search.py', 'servers.py', 'text.py'],
  install_dir: get_option('bindir'), install_mode: 'rwxr-xr-x', install_tag: 'config')
if cmocka.found()
  test('main/benchmark', find_program('benchmark_test.py'), suite: 'unit')
endif
