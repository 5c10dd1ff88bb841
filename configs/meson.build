# Installs the default configuration, the systemd units, their setup script, and the data and log directories.
# scripts/package selects these files by the tag "config".
prefix = get_option('prefix')
state_dir = prefix / get_option('localstatedir')
paths = {
  'bin': prefix / get_option('bindir'),
  'conf': prefix / get_option('sysconfdir') / 'slotwire',
  'data': state_dir / 'lib' / 'slotwire',
  'lib': prefix / 'lib' / 'slotwire',
  'log': state_dir / 'log' / 'slotwire',
}
# Not world-readable, because the operator may add passwords.
slotwire_conf = configure_file(input: 'slotwire.conf.in', output: 'slotwire.conf', configuration: paths)
meson.add_install_script('install', slotwire_conf, paths['conf'], '640', install_tag: 'config')

# Instances of the template unit must not share files, even if their configurations are copies of the default one.
instance_dir = paths['data'] / '%i'
units = {
  'slotwire.service': {'label': '', 'runtime': 'slotwire',
    'start': 'ExecStart=@0@/slotwire @1@/slotwire.conf'.format(paths['bin'], paths['conf'])},
  'slotwire@.service': {'label': ' (%i)', 'runtime': 'slotwire-%i',
    'start': ('ExecStartPre=/bin/mkdir -p @2@\nExecStart=@0@/slotwire @1@/%i.conf --dir @2@ ' +
              '--unixsocket @2@/slotwire.sock --logfile @3@/slotwire-%i.log').format(
      paths['bin'], paths['conf'], instance_dir, paths['log'])},
}
foreach name, values : units
  configure_file(input: 'slotwire.service.in', output: name, configuration: paths + values,
    install_dir: prefix / 'lib' / 'systemd' / 'system', install_tag: 'config')
endforeach
configure_file(input: 'slotwire-root.service.in', output: 'slotwire-root.service', configuration: paths,
  install_dir: paths['lib'], install_tag: 'config')
configure_file(input: 'setup-service.in', output: 'setup-service', configuration: paths,
  install_dir: paths['lib'], install_mode: 'rwxr-xr-x', install_tag: 'config')
meson.add_install_script('install', configure_file(input: 'logrotate.in', output: 'slotwire', configuration: paths),
  prefix / get_option('sysconfdir') / 'logrotate.d', '644', install_tag: 'config')
install_data('completion.bash', rename: 'slotwire',
  install_dir: get_option('datadir') / 'bash-completion' / 'completions', install_tag: 'config')
install_data('monitoring/alerts.yml', 'monitoring/dashboard.json',
  install_dir: get_option('datadir') / 'slotwire' / 'monitoring', install_tag: 'config')
install_emptydir(paths['data'], install_mode: 'rwxr-x---', install_tag: 'config')
# meson 1.0 creates only the first directory of a list.
install_emptydir(paths['log'], install_mode: 'rwxr-x---', install_tag: 'config')
# The unit does not start without its user. A package runs the script from its postinst instead.
meson.add_install_script('sh', '-c', '[ -n "$DESTDIR" ] || [ "$(id -u)" != 0 ] || "$0"', paths['lib'] / 'setup-service',
  install_tag: 'config')
install_data('../LICENSE', install_dir: get_option('datadir') / 'doc' / 'slotwire')
