# From the lowest layer to the highest: each is compiled with its own include path and those before it.
exec_layers = {
  'call': files('call/command_errors.c', 'call/fiber.c', 'call/handler.c', 'call/keys.c', 'call/lookup.c', 'call/text_reply.c'),
  'gate': files('gate/gate_admit.c', 'gate/gate_commit.c', 'gate/gate_expiry.c', 'gate/gate_messages.c', 'gate/gate_policy.c',
    'gate/gate_release.c', 'gate/gate_settle.c'),
  'statistics': files('statistics/account.c', 'statistics/hotkeys.c', 'statistics/key_costs.c', 'statistics/key_sketch.c',
    'statistics/latency.c', 'statistics/latency_events.c', 'statistics/monitor_line.c', 'statistics/redact.c',
    'statistics/slot_stats.c', 'statistics/slowlog.c', 'statistics/stats.c'),
  'effects': files('effects/call_tracking.c', 'effects/deferred_messages.c', 'effects/keep.c', 'effects/local_expiry.c',
    'effects/notify.c', 'effects/propagate.c', 'effects/repeated_lookups.c'),
  'jobs': files('jobs/call_gather.c', 'jobs/each_lcore.c', 'jobs/job.c', 'jobs/slot_drop.c'),
  'values': files('values/aggregate.c', 'values/aggregate_event.c', 'values/entry_copy.c', 'values/field_expiry.c'),
  'admit': files('admit/acl_log.c', 'admit/admit.c', 'admit/admit_copy.c', 'admit/admit_list.c', 'admit/admit_writes.c',
    'admit/apply_readers.c', 'admit/pass.c', 'admit/permit.c',
    'admit/primary_redirect.c', 'admit/redirect.c', 'admit/site_admit.c', 'admit/slot_pause.c'),
  'blocking': files('blocking/block_any.c', 'blocking/blocking.c', 'blocking/blocking_deadline.c', 'blocking/blocking_ready.c',
    'blocking/blocking_serve.c'),
  'work': files('work/work.c', 'work/work_admit.c', 'work/work_claim.c', 'work/work_pause.c', 'work/work_start.c'),
  'admin': files('admin/acl_recheck.c', 'admin/admin_ask.c', 'admin/kept_replies.c'),
  'dispatch': files('dispatch/command_prefetch.c', 'dispatch/dispatch.c', 'dispatch/gate_burst.c', 'dispatch/gate_loop.c',
    'dispatch/hot_read.c', 'dispatch/hot_write.c', 'dispatch/member_prefetch.c', 'dispatch/pipeline.c', 'dispatch/queued_cost.c',
    'dispatch/string_rows.c', 'dispatch/transaction_run.c'),
  'apply': files('apply/apply_batch.c', 'apply/apply_pipe.c', 'apply/apply_run.c', 'apply/site_record_log.c'),
}
inc_exec = []
exec_libs = []
foreach layer, sources : exec_layers
  inc_exec += include_directories(layer)
  exec_libs += static_library('exec_' + layer, sources,
    include_directories: inc_exec, implicit_include_directories: false, dependencies: repl_primary_dep)
endforeach
inc_exec += include_directories('.')
exec_libs += static_library('exec', 'exec_setup.c', include_directories: inc_exec, dependencies: repl_primary_dep)

exec_dep = declare_dependency(
  include_directories: inc_exec,
  link_with: exec_libs,
  dependencies: repl_primary_dep)

node_tests += {'exec/failed_allocation': files('failed_allocation_test.c')}
foreach name : ['admit/after_wait', 'admit/maxmemory',
                'admit/redirect', 'blocking/blocking', 'dispatch/pipeline', 'dispatch/pipeline_random',
                'dispatch/dispatch', 'effects/applied_forms', 'effects/expiry_order', 'effects/replay_random',
                'effects/notify', 'effects/propagate', 'effects/propagate_order', 'effects/propagate_result', 'gate/gate',
                'gate/gate_effects', 'gate/gate_limits', 'gate/gate_policy', 'jobs/job', 'statistics/key_sketch',
                'statistics/monitor', 'statistics/stats', 'values/aggregate', 'work/disconnect', 'work/large',
                'work/starvation', 'work/work']
  node_tests += {name: files(name + '_test.c')}
endforeach
foreach name : ['blocking/blocking_race', 'dispatch/hot_read', 'dispatch/hot_write', 'gate/gate_race',
                'statistics/hotkeys', 'statistics/latency', 'statistics/slowlog', 'work/work_race']
  node_race_tests += {name: files(name + '_test.c')}
endforeach
