# The whole-node simulator (ADR 41). This directory is configured only with -Dnodesim=true.
add_test_setup('default', is_default: true, env: python_env)

node_image = shared_module('node', slotwire_sources, 'image.c', name_prefix: '', include_directories: '../../main',
  link_args: ['-Wl,-Bsymbolic,-z,lazy,-z,norelro', '-Wl,--wrap=cpu_counter_is_invariant,--wrap=frozen_next',
              '-Wl,--wrap=RAND_bytes,--wrap=RAND_bytes_ex,--wrap=RAND_priv_bytes,--wrap=RAND_priv_bytes_ex'],
  dependencies: [slotwire_deps, dpdk_link_dep])

# The functions os_* have no callers: program.c finds them by name.
nodesim_args = ['-Wno-missing-prototypes', '-Wno-format-truncation', '-DXXH_INLINE_ALL', '-O2',
                '-DSHADOW_OFFSET=' + shadow_offset, '-fno-sanitize=undefined']
if cc.get_id() == 'gcc'
  nodesim_args += ['--param=asan-instrument-reads=0', '--param=asan-instrument-writes=0']
endif
simulated_os = static_library('simulated_os',
  'os/disk.c', 'os/fd.c', 'os/files.c', 'os/heap.c', 'os/machine.c', 'os/net.c', 'os/process.c', 'os/program.c',
  'os/openssl.c', 'os/sched.c', 'os/shadow.c', 'os/stdio.c', 'os/threads.c',
  c_args: nodesim_args, include_directories: '../../dataplane/testing', dependencies: commands_dep)

nodesim_program = executable('nodesim',
  'churn.c', 'client.c', 'copies.c', 'faults.c', 'history.c', 'lists.c', 'main.c', 'operator.c', 'plan.c', 'scenario.c', 'traffic.c',
  'durable.c', 'list_history.c', 'overdue.c', 'reconfigure.c', 'stored.c', 'votes.c',
  'audit.c', 'audit_traffic.c', 'invariants.c', 'secrets.c', 'world.c', '../../dataplane/testing/random_command.c',
  c_args: nodesim_args, export_dynamic: true, link_whole: simulated_os, include_directories: ['os', '../../dataplane/testing'],
  dependencies: [commands_dep, dependency('hiredis', include_type: 'system')])

lab_library = shared_module('lab', 'lab/library.c', name_prefix: '', c_args: nodesim_args, link_whole: simulated_os,
  include_directories: ['os', '../../dataplane/testing'], dependencies: commands_dep)

nodesim_tests = {
  'seeds': ['--seeds', '10', '--episodes', '2'],
  'standalone': ['--seeds', '6', '--episodes', '2', '--with', 'replicated,commands,lcores,stalls,ttls,scripts,aof'],
  'power': ['--seeds', '30', '--episodes', '2', '--with', 'single,aof,always,power', '--without', 'all'],
  'expiry': ['--seeds', '2', '--episodes', '0', '--with', 'single,ttls,slow_cpus', '--without', 'all'],
  'deletion': ['--seeds', '10', '--episodes', '2', '--with', 'single,aof,always,deletion,power', '--without', 'all'],
  'secret': ['--seeds', '4', '--episodes', '2', '--with', 'site,secret,kill,partition', '--without', 'audit,churn,commands,wild'],
  'site': ['--seeds', '6', '--episodes', '2', '--with', 'site,sync,aof,always', '--without', 'audit,churn,commands,wild,allocations'],
}
foreach name, args : nodesim_tests
  test('nodesim/' + name, nodesim_program, args: args, suite: 'nodesim', depends: node_image, timeout: 300)
endforeach
test('nodesim/repeatable', files('repeatable.sh'), args: nodesim_program, suite: 'nodesim',
  depends: [node_image, lab_library], timeout: 300)
test('nodesim/mutants', files('mutants.py'), args: meson.project_build_root(), suite: 'nodesim',
  depends: [nodesim_program, node_image, lab_library], timeout: 1800)

# Lab tests on simulated nodes (lab/main.py). Each has a script in tests/lab, and its arguments.
simulated_labs = {
  'aof_life': ['persistence/aof.sh', 'switched ended killed grown'],
  'aof_damaged': ['persistence/aof.sh', 'damaged'],
  'aof_full': ['persistence/aof.sh', 'full gap'],
  'aof_hasty': ['persistence/aof.sh', 'hasty'],
  'aof_outdated': ['persistence/aof.sh', 'outdated'],
  'aof_reloaded': ['persistence/aof.sh', 'reloaded swapped'],
  'aof_resume_standalone': ['persistence/aof_resume.sh', 'standalone'],
  'aof_resume_site': ['persistence/aof_resume.sh', 'site'],
  'aof_resume_site_async': ['persistence/aof_resume.sh', 'site_async'],
  'durable': ['cluster/sites.sh', 'durable'],
  'durable_files': ['cluster/sites.sh', 'durable_files'],
  'lost_files': ['cluster/sites.sh', 'lost_files'],
  'durable_cluster': ['cluster/sites.sh', 'durable_cluster'],
  'crash_files': ['persistence/crash_files.sh', ''],
  'damaged_aof': ['persistence/damaged_aof.sh', ''],
  'data_sets': ['persistence/data_sets.sh', ''],
  'waitaof': ['persistence/waitaof.sh', ''],
  'last_script': ['service/last_script.sh', ''],
  'last_writes': ['replication/last_writes.sh', ''],
  'detached_aof': ['persistence/detached_aof.sh', ''],
  'save': ['persistence/save.sh', ''],

  'follower_misled': ['replication/follower.sh', 'misbehave'],
  'databases': ['replication/databases.sh', ''],
  'sync_kill': ['replication/sync_kill.sh', ''],
  'levels': ['replication/levels.sh', ''],
  'progress': ['replication/progress.sh', ''],
  'resync_by_slot': ['replication/resync_by_slot.sh', ''],
  'scrub_standalone': ['replication/scrub.sh', 'standalone'],
  'scrub_cluster': ['replication/scrub.sh', 'cluster'],
  'allocation_sweep_copies': ['memory/allocation_sweep.sh', 'none standalone saving sync aof'],
  'allocation_sweep_replica': ['memory/allocation_sweep.sh', 'none standalone replica'],
  'allocation_sweep_types': ['memory/allocation_sweep.sh', 'none standalone strings hashes lists sets zsets streams keys'],
  'allocation_sweep_modules': ['memory/allocation_sweep.sh', 'none standalone bloom json'],
  'allocation_sweep_node': ['memory/allocation_sweep.sh', 'none standalone scripts admin'],

  'module_types': ['standby/standby.sh', 'module_types'],
  'hardening': ['clients/hardening.sh', ''],
  'log_options': ['service/log_options.sh', ''],
  'user_limits': ['clients/user_limits.sh', ''],
  'users': ['clients/users.sh', ''],

  'announced_names': ['cluster/announced_names.sh', ''],
  'arbiter': ['cluster/arbiter.sh', ''],
  'bad_member': ['cluster/bad_member.sh', ''],
  'bad_nodes_conf': ['cluster/bad_nodes_conf.sh', ''],
  'cluster_secret': ['cluster/cluster_secret.sh', 'rotation'],
  'dead_process': ['cluster/dead_process.sh', ''],
  'failure_domains': ['cluster/failure_domains.sh', ''],
  'migrate_confirm': ['migration/migrate_confirm.sh', ''],
  'cluster_backup': ['standby/standby.sh', 'cluster_backup'],
  'standby_psync': ['standby/standby.sh', 'standby_psync'],
  'cluster_tool': ['cluster/cluster_tool.sh', 'balance'],
  'cluster_no_memory': ['cluster/cluster_no_memory.sh', 'none'],
  'empty_survivor': ['cluster/empty_survivor.sh', ''],
  'last_copy': ['cluster/last_copy.sh', 'slotwire'],
  'site_safety': ['cluster/sites.sh', 'site_safety'],
  'site_recovery': ['cluster/sites.sh', 'site_recovery'],
  'standby_roles': ['standby/standby.sh', 'standby_roles'],
  'standby_released': ['standby/standby.sh', 'standby_released'],
  'standby_recovery': ['standby/standby.sh', 'standby_recovery'],
  'standby_history': ['standby/standby.sh', 'standby_history'],
  'standby_switchover': ['standby/standby.sh', 'standby_switchover'],
  'standby_feed': ['standby/standby.sh', 'standby_feed'],
  'sync_migration': ['migration/sync_migration.sh', ''],
  'sync_restart': ['replication/sync_restart.sh', ''],
  'sync_rollback': ['replication/sync_rollback.sh', ''],
  'slot_import_round': ['migration/slot_import.sh', 'round'],
  'slot_migration': ['migration/slot_migration.sh', ''],

  'standby_gate': ['standby/standby.sh', 'standby_gate'],

  'nemesis_sync': ['nemesis/run.py', 'sync', '--directive', 'lcores 4'],
  'nemesis_operator': ['nemesis/run.py', 'operator', '--directive', 'lcores 2'],
  'nemesis_site': ['nemesis/run.py', 'site --episodes 3 --alone isolate disaster --faults voters commands replace'],
  'nemesis_site_shards': ['nemesis/run.py', 'site --shards 3'],
  'nemesis_standby': ['nemesis/standby_run.py', '--episodes 6'],
  'nemesis_standby_rewind': ['nemesis/standby_rewind_run.py', '--seeds 3'],
  'nemesis_standby_control': ['nemesis/standby_run.py', '--control --changes force --episodes 4 --faults'],
  'nemesis_sync_control': ['nemesis/run.py', 'sync --control --faults depose --overlap 1 --episodes 3'],
}
foreach mix : ['planned', 'durable', 'wipe', 'moving', 'stranded', 'all', 'sync_memory', 'site_async']
  simulated_labs += {'nemesis_' + mix: ['nemesis/run.py', mix]}
endforeach
foreach name, command : simulated_labs
  test('nodesim/' + name, files('../lab' / command[0]), args: [command[1].split(), command.get(2, []), command.get(3, [])],
    suite: 'nodesim', timeout: 600,
    env: {'SLOTWIRE_NODESIM': meson.current_build_dir()}, depends: [node_image, lab_library])
endforeach
