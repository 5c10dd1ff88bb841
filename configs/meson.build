# Installs the default configuration, the systemd unit, and the data and log directories.
prefix = get_option('prefix')
state_dir = prefix / get_option('localstatedir')
data_dir = state_dir / 'lib' / 'slotwire'
log_dir = state_dir / 'log' / 'slotwire'
slotwire_conf = configure_file(input: 'slotwire.conf.in', output: 'slotwire.conf',
  configuration: {'data': data_dir, 'log': log_dir})
meson.add_install_script('install', slotwire_conf, prefix / get_option('sysconfdir') / 'slotwire')
configure_file(input: 'slotwire.service.in', output: 'slotwire.service',
  configuration: {'bin': prefix / get_option('bindir'), 'conf': prefix / get_option('sysconfdir') / 'slotwire'},
  install_dir: prefix / 'lib' / 'systemd' / 'system')
install_emptydir(data_dir, install_mode: 'rwxr-x---')
install_emptydir(log_dir, install_mode: 'rwxr-x---') # meson 1.0 creates only the first directory of a list
install_data('../LICENSE', install_dir: get_option('datadir') / 'doc' / 'slotwire')
