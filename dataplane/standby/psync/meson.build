inc_psync = include_directories('.')

psync_lib = static_library('psync', 'psync_clock.c', 'psync_copy.c', 'psync_follow.c', 'psync_link.c', 'psync_start.c',
  dependencies: feed_dep)

psync_dep = declare_dependency(include_directories: inc_psync, link_with: psync_lib, dependencies: feed_dep)
