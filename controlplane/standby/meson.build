inc_standby = include_directories('.')

standby_lib = static_library('standby', 'site_plan.c', 'site_query.c', 'site_remote.c', 'site_rules.c', 'standby.c',
  'standby_command.c', 'standby_feeds.c', 'standby_poll.c', 'standby_status.c',
  include_directories: inc_standby, dependencies: replication_shell_dep)

standby_dep = declare_dependency(include_directories: inc_standby, link_with: standby_lib,
  dependencies: replication_shell_dep)
