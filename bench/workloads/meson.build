# The cache workloads, and their client on kernel sockets. scripts/bench workloads runs it.
workload_dep = declare_dependency(include_directories: '.', dependencies: [common_dep, maths, histogram_dep],
  link_with: static_library('workload', 'workload.c', 'workload_replies.c', dependencies: [common_dep, histogram_dep]))
executable('slotwire-workload', 'workload_client.c', 'user_time.c', dependencies: workload_dep)
executable('user-time', 'user_time_main.c', 'user_time.c')
executable('miss-cost', 'miss_cost.c', dependencies: common_dep)
if cmocka.found()
  test('bench/workload', executable('workload_test', 'workload_test.c', dependencies: [cmocka, workload_dep]),
    suite: 'unit')
endif
