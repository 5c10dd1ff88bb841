# slotwire-accept is installed as one file, which operators copy to other machines. Its modules are concatenated in the
# order of their imports, so they share one namespace. They may use only the standard library of Python 3.6.
slotwire_accept = configure_file(output: 'slotwire-accept', capture: true,
  input: ['problems.py', 'client.py', 'options.py', 'checks.py', '__main__.py'],
  command: ['sed', '-e', '1i #!/usr/bin/env python3', '-e', '/^#!/d', '-e', '/^from tools[.]/d',
            '-e', 's/^VERSION = .*/VERSION = "' + meson.project_version() + '"/', '@INPUT@'],
  install_dir: get_option('bindir'), install_mode: 'rwxr-xr-x', install_tag: 'config')
