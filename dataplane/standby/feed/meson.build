inc_feed = include_directories('.')

feed_lib = static_library('feed', 'feed_digests.c', 'feed_link.c', 'feed_slots.c', 'feed_watch.c',
  'partial_file.c', 'receiver.c', 'receiver_functions.c', 'receiver_keys.c', 'receiver_room.c',
  'receiver_save.c', 'receiver_unit.c',
  'sender.c', 'sender_changes.c', 'sender_slots.c',
  include_directories: inc_feed,
  dependencies: [export_dep, scrub_dep])

feed_dep = declare_dependency(
  include_directories: inc_feed,
  link_with: feed_lib,
  dependencies: [export_dep, scrub_dep])
