# The subdirectories depend on each other: they are one library and one layer.
inc_exec = include_directories('.', 'blocking', 'dispatch', 'effects', 'gate', 'jobs', 'statistics')

exec_sources = files(
  'aggregate.c', 'aggregate_event.c', 'entry_copy.c', 'exec_setup.c', 'command_errors.c', 'field_expiry.c', 'handler.c', 'text_reply.c',
  'blocking/block_any.c', 'blocking/blocking.c', 'blocking/blocking_deadline.c', 'blocking/blocking_ready.c',
  'blocking/blocking_serve.c',
  'dispatch/acl_log.c', 'dispatch/admit.c', 'dispatch/command_prefetch.c', 'dispatch/burst.c', 'dispatch/dispatch.c',
  'dispatch/apply_batch.c', 'dispatch/apply_readers.c', 'dispatch/apply_run.c',
  'dispatch/acl_recheck.c', 'dispatch/hot_read.c', 'dispatch/keys.c', 'dispatch/lookup.c', 'dispatch/permit.c', 'dispatch/redirect.c',
  'dispatch/primary_redirect.c', 'dispatch/slot_pause.c', 'dispatch/transaction_run.c',
  'effects/keep.c', 'effects/notify.c', 'effects/propagate.c', 'effects/call_tracking.c', 'effects/deferred_messages.c',
  'gate/gate_admit.c', 'gate/gate_settle.c', 'dispatch/gate_burst.c', 'dispatch/gate_loop.c', 'gate/gate_commit.c', 'gate/gate_expiry.c', 'gate/gate_messages.c',
  'gate/gate_policy.c', 'gate/gate_release.c',
  'jobs/admin_ask.c', 'jobs/call_gather.c', 'jobs/each_lcore.c', 'jobs/fiber.c', 'jobs/job.c', 'jobs/slot_drop.c',
  'jobs/work.c', 'jobs/work_claim.c', 'jobs/work_start.c',
  'statistics/account.c', 'statistics/hotkeys.c', 'statistics/key_costs.c', 'statistics/key_sketch.c',
  'statistics/latency.c', 'statistics/latency_events.c', 'statistics/monitor_line.c', 'statistics/redact.c',
  'statistics/slot_stats.c', 'statistics/slowlog.c', 'statistics/stats.c')
exec_lib = static_library('exec', exec_sources,
  include_directories: inc_exec,
  dependencies: repl_primary_dep)

exec_dep = declare_dependency(
  include_directories: inc_exec,
  link_with: exec_lib,
  dependencies: repl_primary_dep)

foreach name : ['aggregate', 'failed_allocation']
  node_tests += {'exec/' + name: files(name + '_test.c')}
endforeach
foreach name : ['blocking/blocking', 'dispatch/burst', 'dispatch/burst_random', 'dispatch/dispatch', 'dispatch/maxmemory',
                'dispatch/redirect', 'effects/notify', 'effects/propagate', 'effects/propagate_order', 'gate/gate', 'gate/gate_effects',
                'gate/gate_limits', 'gate/gate_policy', 'jobs/disconnect', 'jobs/job', 'jobs/large',
                'jobs/work', 'statistics/key_sketch', 'statistics/monitor', 'statistics/stats']
  node_tests += {name: files(name + '_test.c')}
endforeach
foreach name : ['blocking/blocking_race', 'dispatch/hot_read', 'gate/gate_race', 'jobs/work_race', 'statistics/hotkeys',
                'statistics/latency', 'statistics/slowlog']
  node_race_tests += {name: files(name + '_test.c')}
endforeach
