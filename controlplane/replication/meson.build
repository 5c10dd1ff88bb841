inc_replication_step = include_directories('.')

replication_step_lib = static_library('replication_step', 'failover.c', 'hello_reply.c', 'ids.c', 'primary.c',
  'replica_step.c',
  include_directories: inc_replication_step,
  dependencies: common_dep)

replication_step_dep = declare_dependency(include_directories: inc_replication_step,
  link_with: replication_step_lib, dependencies: common_dep)

if cmocka.found()
  foreach name : ['failover', 'ids', 'primary', 'primary_orders', 'replica_step']
    test('replication/' + name,
      executable('replication_' + name + '_test', name + '_test.c',
        dependencies: [replication_step_dep, cmocka]),
      suite: 'unit', timeout: 120)
  endforeach
endif
