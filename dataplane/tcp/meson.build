inc_tcp = include_directories('.')

tcp_sources = files(
  'tcp_ack.c', 'tcp_scoreboard.c', 'tcp_cc.c', 'tcp_cc_bbr.c', 'tcp_cc_cubic.c', 'tcp_cc_newreno.c', 'tcp_close.c', 'tcp_conn.c',
  'tcp_lingering.c',
  'tcp_connect.c', 'tcp_cookie.c', 'tcp_copy.c', 'tcp_ecn.c', 'tcp_emit.c', 'tcp_engine.c', 'tcp_icmp.c', 'tcp_input.c',
  'tcp_isn.c', 'tcp_orphan.c', 'tcp_listen.c', 'tcp_ooo.c', 'tcp_options.c', 'tcp_output.c', 'tcp_pace.c',
  'tcp_prr.c', 'tcp_rack.c', 'tcp_rate.c', 'tcp_report.c', 'tcp_rtt.c', 'tcp_rx.c',
  'tcp_stream.c', 'tcp_sweep.c', 'tcp_table.c', 'tcp_time_wait.c', 'tcp_timer.c', 'tcp_fast_path.c', 'tcp_validate.c',
  'tcp_pmtu.c', 'tcp_wheel.c', 'tcp_window.c', 'tcp_zero_copy.c')

tcp_lib = static_library('tcp', tcp_sources,
  include_directories: inc_tcp, c_pch: dpdk_pch,
  dependencies: [net_dep, common_dep, dpdk_headers])

tcp_dep = declare_dependency(
  include_directories: inc_tcp,
  link_with: tcp_lib,
  dependencies: [net_dep, common_dep, cc.find_library('m')])

if cmocka.found()
  link_model = files('testing/link_model.c')
  tcp_test_lib = static_library('tcp_test', 'testing/tcp_test.c', 'testing/tcp_sim.c', 'testing/tcp_sim_log.c', 'testing/tcp_sim_shared.c', link_model, dependencies: [tcp_dep, net_test_dep])
  tcp_test_dep = declare_dependency(link_with: tcp_test_lib, dependencies: [tcp_dep, net_test_dep])

  foreach name : ['tcp_address', 'tcp_retransmit_cause', 'tcp_attack', 'tcp_bbr', 'tcp_scoreboard', 'tcp_cc', 'tcp_close', 'tcp_ecn', 'tcp_fair', 'tcp_fair_kernel', 'tcp_handshake', 'tcp_isn', 'tcp_loss', 'tcp_memory',
                  'tcp_options', 'tcp_pace', 'tcp_pmtu', 'tcp_port', 'tcp_prr', 'tcp_rack', 'tcp_rate', 'tcp_report', 'tcp_rtt', 'tcp_rx', 'tcp_sim', 'tcp_fast_path', 'tcp_wheel', 'tcp_window', 'tcp_window_grow', 'tcp_window_sim']
    tcp_test_program = executable(name + '_test', name + '_test.c', dependencies: tcp_test_dep,
                                  link_args: name == 'tcp_memory' ? '-Wl,--wrap=calloc' : [])
    test('tcp/' + name, tcp_test_program, suite: 'unit', timeout: 600)
    # Once more over a port that verifies sums: what is usual takes the short way of tcp_fast_path.c then.
    if name in ['tcp_address', 'tcp_retransmit_cause', 'tcp_attack', 'tcp_close', 'tcp_loss', 'tcp_port', 'tcp_rack', 'tcp_rx', 'tcp_sim', 'tcp_window']
      test('tcp/' + name + '_fast_path', tcp_test_program, env: ['SLOTWIRE_TEST_PORT_CHECKSUMS=1'], suite: 'unit', timeout: 600)
    endif
    if name in ['tcp_close', 'tcp_loss', 'tcp_rx', 'tcp_window']
      test('tcp/' + name + '_general', tcp_test_program, env: ['SLOTWIRE_TEST_NO_FAST_PATHS=1'], suite: 'unit', timeout: 600)
    endif
  endforeach

  test('tcp/tcp_goodput',
    executable('tcp_goodput_test', 'tcp_goodput_test.c', dependencies: tcp_test_dep),
    args: files('testing/tcp_goodput.txt'),
    suite: 'unit', timeout: 120)

  # Segments in, segments out, as RFCs have them.
  tcp_trace_test = executable('tcp_trace_test', 'tcp_trace_test.c', 'testing/tcp_trace.c', 'testing/tcp_trace_expect.c', 'testing/tcp_trace_peer.c',
                              dependencies: tcp_test_dep)
  traces = files('testing/traces/attack.txt', 'testing/traces/bbr.txt', 'testing/traces/causes.txt', 'testing/traces/cubic.txt', 'testing/traces/ecn.txt',
                 'testing/traces/hystart.txt', 'testing/traces/open_close.txt', 'testing/traces/pace.txt', 'testing/traces/prr.txt', 'testing/traces/rack.txt', 'testing/traces/reno.txt', 'testing/traces/sack.txt', 'testing/traces/timeout.txt', 'testing/traces/timestamps.txt', 'testing/traces/window.txt')
  test('tcp/tcp_trace', tcp_trace_test, args: traces, suite: 'unit', timeout: 120)
  test('tcp/tcp_trace_fast_path', tcp_trace_test, args: traces, env: ['SLOTWIRE_TEST_PORT_CHECKSUMS=1'], suite: 'unit', timeout: 120)
  test('tcp/tcp_trace_general', tcp_trace_test, args: traces, env: ['SLOTWIRE_TEST_NO_FAST_PATHS=1'], suite: 'unit', timeout: 120)

  # The fuzzer's target on random input.
  tcp_fuzz_test = executable('tcp_fuzz_test', 'tcp_fuzz_test.c', 'testing/tcp_fuzz.c', 'testing/tcp_fuzz_peer.c', 'testing/tcp_fuzz_user.c', dependencies: tcp_test_dep)
  test('tcp/tcp_fuzz', tcp_fuzz_test, suite: 'unit', timeout: 600)
  test('tcp/tcp_fuzz_fast_path', tcp_fuzz_test, env: ['SLOTWIRE_TEST_PORT_CHECKSUMS=1'], suite: 'unit', timeout: 600)
endif

if get_option('fuzz')
  fuzzers += executable('tcp_fuzz', 'testing/tcp_fuzz.c', 'testing/tcp_fuzz_peer.c', 'testing/tcp_fuzz_user.c',
    dependencies: [tcp_dep, net_test_dep, libfuzzer])
endif
