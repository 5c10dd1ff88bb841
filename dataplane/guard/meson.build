inc_guard = include_directories('.')
guard_lib = static_library('guard', 'answer_filter.c', 'responder.c', dependencies: [common_dep, net_dep, tcp_dep])
guard_dep = declare_dependency(include_directories: inc_guard, link_with: guard_lib,
  dependencies: [common_dep, net_dep, tcp_dep])

if cmocka.found()
  test('guard/responder',
    executable('responder_test', 'responder_test.c', dependencies: [guard_dep, tcp_test_dep]),
    suite: 'unit')
  # Here, because it also checks that the guard is not taken for a conflict.
  test('net/conflict',
    executable('conflict_test', '../net/conflict_test.c', dependencies: [guard_dep, tcp_test_dep]),
    suite: 'unit')
endif
