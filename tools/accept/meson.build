configure_file(output: 'slotwire-accept', command: make_zipapp,
  input: ['__init__.py', '__main__.py', 'checks.py', 'client.py', 'options.py', 'problems.py'],
  install_dir: get_option('bindir'), install_mode: 'rwxr-xr-x', install_tag: 'config')
