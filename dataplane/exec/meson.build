inc_exec = include_directories('.')

exec_sources = files(
  'acl_log.c', 'admin_ask.c', 'admit.c', 'ahead.c', 'aggregate.c', 'aggregate_event.c', 'block_any.c', 'blocking.c', 'blocking_deadline.c',
  'blocking_ready.c', 'blocking_serve.c', 'burst.c', 'call_gather.c', 'dispatch.c', 'each_lcore.c', 'entry_copy.c',
  'exec_worker.c', 'fiber.c', 'field_expiry.c', 'follow_users.c', 'handler.c', 'job.c', 'keep.c', 'keys.c', 'latency.c',
  'latency_events.c', 'lookup.c', 'monitor_line.c', 'notify.c', 'permit.c', 'propagate.c', 'redact.c', 'redirect.c',
  'slot_drop.c', 'slot_stats.c', 'slowlog.c', 'stats.c', 'text_reply.c', 'tracked.c', 'transaction_run.c', 'withhold.c', 'work.c')
exec_lib = static_library('exec', exec_sources,
  include_directories: inc_exec,
  dependencies: replicas_dep)

exec_dep = declare_dependency(
  include_directories: inc_exec,
  link_with: exec_lib,
  dependencies: replicas_dep)

foreach name : ['aggregate', 'blocking', 'burst', 'burst_random', 'disconnect', 'dispatch', 'failed_allocation', 'job', 'large', 'maxmemory',
                'monitor', 'notify', 'propagate', 'redirect', 'stats', 'work']
  node_tests += {'exec/' + name: files(name + '_test.c')}
endforeach
foreach name : ['blocking_race', 'latency', 'slowlog', 'work_race']
  node_race_tests += {'exec/' + name: files(name + '_test.c')}
endforeach
