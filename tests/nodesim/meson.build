# The whole-node simulator (ADR 41). This directory is configured only with -Dnodesim=true.
add_test_setup('default', is_default: true, env: python_env)

node_image = shared_module('node', slotwire_sources, 'image.c', name_prefix: '',
  include_directories: ['../../main', '../../dataplane/testing'],
  link_args: ['-Wl,-Bsymbolic,-z,lazy,-z,norelro', '-Wl,--wrap=cpu_counter_is_invariant,--wrap=frozen_next,--wrap=redis_api_open',
              '-Wl,--wrap=RAND_bytes,--wrap=RAND_bytes_ex,--wrap=RAND_priv_bytes,--wrap=RAND_priv_bytes_ex'],
  dependencies: [slotwire_deps, dpdk_link_dep])

# The functions os_* have no callers: program.c finds them by name.
nodesim_args = ['-Wno-missing-prototypes', '-Wno-format-truncation', '-DXXH_INLINE_ALL', '-O2',
                '-DSHADOW_OFFSET=' + shadow_offset, '-fno-sanitize=undefined']
if cc.get_id() == 'gcc'
  nodesim_args += ['--param=asan-instrument-reads=0', '--param=asan-instrument-writes=0']
endif
# Only the commands' headers: linking them would pull Lua's static library, which is not position-independent, into lab.so.
os_deps = [commands_dep.partial_dependency(compile_args: true, includes: true), common_dep]
simulated_os = static_library('simulated_os',
  'os/disk.c', 'os/fd.c', 'os/files.c', 'os/heap.c', 'os/machine.c', 'os/net.c', 'os/process.c', 'os/program.c',
  'os/openssl.c', 'os/sched.c', 'os/shadow.c', 'os/stdio.c', 'os/threads.c',
  c_args: nodesim_args, include_directories: '../../dataplane/testing', dependencies: os_deps)

scenario_deps = [commands_dep, dependency('hiredis', include_type: 'system')]
scenario_includes = include_directories('.', 'os', '../../dataplane/testing')
scenario_parts = static_library('scenario_parts',
  'chain.c', 'churn.c', 'client.c', 'copies.c', 'faults.c', 'history.c', 'lists.c', 'operator.c', 'plan.c', 'traffic.c',
  'durable.c', 'hot_clients.c', 'hot_commands.c', 'hot_history.c', 'list_history.c', 'overdue.c', 'reconfigure.c', 'stored.c', 'votes.c',
  'described.c', 'reconcile.c', 'roles.c', 'stalls.c',
  'audit.c', 'audit_traffic.c', 'invariants.c', 'secrets.c', 'world.c', '../../dataplane/testing/random_command.c',
  c_args: nodesim_args, include_directories: scenario_includes, dependencies: scenario_deps)

nodesim_program = executable('nodesim', 'main.c', 'scenario.c',
  c_args: nodesim_args, export_dynamic: true, link_whole: simulated_os, link_with: scenario_parts,
  include_directories: scenario_includes, dependencies: scenario_deps)

cuts_program = executable('cutsim',
  'cuts/cases.c', 'cuts/main.c', 'cuts/promises.c', 'cuts/reach.c', 'cuts/steps.c', 'cuts/views.c',
  c_args: nodesim_args, export_dynamic: true, link_whole: simulated_os, link_with: scenario_parts,
  include_directories: scenario_includes, dependencies: scenario_deps)

lab_library = shared_module('lab', 'lab/library.c', name_prefix: '', c_args: nodesim_args, link_whole: simulated_os,
  include_directories: ['os', '../../dataplane/testing'], dependencies: os_deps)

nodesim_tests = {
  'seeds': ['--seeds', '10', '--episodes', '2'],
  'standalone': ['--seeds', '6', '--episodes', '2', '--with', 'replicated,commands,lcores,stalls,ttls,scripts,aof'],
  'chains': ['--seeds', '12', '--episodes', '2', '--replicas', '3', '--with', 'replicated,promotion,lcores,stalls', '--without', 'all'],
  'power': ['--seeds', '30', '--episodes', '2', '--with', 'single,aof,always,power', '--without', 'all'],
  'hot_keys': ['--seeds', '3', '--episodes', '1', '--with', 'hot,replicated,aof,always,power,stalls,tiny_sizes', '--without', 'all'],
  'hot_keys_failover': ['--seeds', '2', '--episodes', '1', '--with', 'hot,site,sync,kill,stalls,tiny_slices,tiny_sizes', '--without', 'all'],
  'expiry': ['--seeds', '2', '--episodes', '0', '--with', 'single,ttls,slow_cpus', '--without', 'all'],
  'stage_stalls': ['--seeds', '4', '--episodes', '0', '--with', 'ttls,stalls,lcores', '--without', 'all'],
  'deletion': ['--seeds', '10', '--episodes', '2', '--with', 'single,aof,always,deletion,power', '--without', 'all'],
  'secret': ['--seeds', '4', '--episodes', '2', '--with', 'site,secret,kill,partition', '--without', 'audit,churn,commands,wild'],
  'reconcile_seeds': ['--seeds', '2', '--episodes', '2', '--with', 'reconcile,site,aof,always,kill,wipe,readdress', '--without', 'all'],
  'site': ['--seeds', '6', '--episodes', '2', '--with', 'site,sync,aof,always', '--without', 'audit,churn,commands,wild,allocations'],
}
foreach name, args : nodesim_tests
  test('nodesim/' + name, nodesim_program, args: args, suite: 'nodesim', depends: node_image, timeout: 300)
endforeach

cuts_tests = {
  'cuts': ['--known', '--cuts', '2', '--sample', '1'],
  'sibling_duel': ['--seed', '28021200', 'site/sync send:a:B+link:A:B failover:A mend:A:B+kill:B+dial:b:a bus:B:b2 start:B stall:b2 wait'],
  'empty_candidate': ['--seed', '29002200', 'site link:a:b+send:B:A+dial:b:b2+bus:B:a mend:a:b+sigterm:a start:a kill:b2+sigterm:b+start:b+kill:a'],
  'orphaned_replica': ['--seed', '29102200', 'uneven/sync dial:a2:C+send:b:C+bus:A:B dial:a:b wait send:C:a2 failover:a+failover:a+join:b+kill:b wait'],
  'stale_handover': ['--seed', '2', 'pairs stall:a+sigterm:A start:A start:a', 'site/sync stall:a+sigterm:A start:A start:a'],
  'one_way_witness': ['--seed', '941877592', 'site/sync send:B:A+send:X:B failover:b'],
  'unannounced_winner': ['--seed', '4', 'pairs failover:c+kill:c', 'pairs failover:c+stall:c'],
  'cuts_single': ['--cuts', '1', '--sample', '50', '--keep-going'],
  'cuts_pairs': ['--cuts', '2', '--sample', '50', '--keep-going'],
  'cuts_random': ['--random', '15', '--keep-going'],
}
foreach name, args : cuts_tests
  test('nodesim/' + name, cuts_program, args: args, suite: 'nodesim', depends: node_image, timeout: 1200)
endforeach
test('nodesim/repeatable', files('repeatable.sh'), args: nodesim_program, suite: 'nodesim',
  depends: [node_image, lab_library], timeout: 300)
test('nodesim/mutants', files('mutants.py'), args: meson.project_build_root(), suite: 'nodesim',
  depends: [nodesim_program, cuts_program, node_image, lab_library], timeout: 1800)
test('nodesim/mutants_apply', files('mutants.py'), args: [meson.project_build_root(), '--apply'], suite: 'nodesim',
  depends: node_image, timeout: 120)
