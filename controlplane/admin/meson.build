inc_admin = include_directories('.')

admin_lib = static_library('admin',
  'capture_serve.c', 'capture_words.c', 'config_apply.c', 'config_log.c', 'config_file.c', 'config_line.c', 'config_rewrite.c',
  'config_trace.c', 'config_users.c', 'control.c', 'control_end.c', 'control_serve.c', 'file_replace.c', 'local_listeners.c', 'peer_ping.c', 'redis_directives.c', 'secret_store.c', 'users_serve.c',
  include_directories: inc_admin,
  dependencies: [cluster_shell_dep, monitoring_dep])

admin_dep = declare_dependency(include_directories: inc_admin, link_with: admin_lib,
  dependencies: [cluster_shell_dep, monitoring_dep])

if cmocka.found()
  foreach name : ['capture_serve', 'config_apply', 'config_file', 'config_rewrite', 'control', 'redis_directives']
    test('admin/' + name,
      executable(name + '_test', name + '_test.c', link_with: [test_folder_lib, test_tls_lib], dependencies: [admin_dep, cmocka]),
      suite: 'unit')
  endforeach
endif

if get_option('fuzz')
  fuzzers += executable('config_file_fuzz', 'testing/config_file_fuzz.c', dependencies: [admin_dep, libfuzzer])
endif
