# The whole-node simulator (ADR 41). This directory is configured only with -Dnodesim=true.
node_image = shared_module('node', slotwire_sources, 'image.c', name_prefix: '', include_directories: '../../main',
  link_args: ['-Wl,-Bsymbolic,-z,lazy,-z,norelro', '-Wl,--wrap=cpu_counter_is_invariant'],
  dependencies: [slotwire_deps, dpdk_link_dep])

nodesim_program = executable('nodesim',
  'client.c', 'copies.c', 'faults.c', 'history.c', 'lists.c', 'main.c', 'operator.c', 'plan.c', 'scenario.c', 'traffic.c',
  'world.c', '../../dataplane/testing/random_command.c',
  'os/disk.c', 'os/fd.c', 'os/files.c', 'os/heap.c', 'os/machine.c', 'os/net.c', 'os/process.c', 'os/program.c',
  'os/sched.c', 'os/stdio.c', 'os/threads.c',
  # The functions os_* have no callers: program.c finds them by name.
  c_args: ['-Wno-missing-prototypes', '-Wno-format-truncation', '-DXXH_INLINE_ALL'], export_dynamic: true,
  include_directories: ['os', '../../dataplane/testing'],
  dependencies: [commands_dep, dependency('hiredis', include_type: 'system')])

nodesim_tests = {
  'seeds': ['--seeds', '10', '--episodes', '2'],
  'standalone': ['--seeds', '6', '--episodes', '2', '--with', 'replicated,commands,lcores,stalls,ttls,scripts,aof'],
  'power': ['--seeds', '30', '--episodes', '2', '--with', 'single,aof,always,power', '--without', 'all'],
  'site': ['--seeds', '6', '--episodes', '2', '--with', 'site,sync,aof,always', '--without', 'commands,wild,allocations'],
}
foreach name, args : nodesim_tests
  test('nodesim/' + name, nodesim_program, args: args, suite: 'nodesim', depends: node_image, timeout: 300)
endforeach
test('nodesim/repeatable', files('repeatable.sh'), args: nodesim_program, suite: 'nodesim', depends: node_image, timeout: 300)
