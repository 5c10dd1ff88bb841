inc_export = include_directories('.')

export_lib = static_library('export', 'export.c', 'export_changes.c', 'export_defer.c', 'export_job.c', 'export_keys.c', 'export_link.c',
  'export_out.c', 'export_pause.c', 'export_pending.c', 'export_resync.c', 'export_value.c',
  include_directories: inc_export,
  dependencies: exec_dep)

export_dep = declare_dependency(
  include_directories: inc_export,
  link_with: export_lib,
  dependencies: exec_dep)

node_tests += {'migration/export': files('export_test.c'), 'migration/export_link': files('export_link_test.c'),
  'migration/export_resync': files('export_resync_test.c')}

export_seeds = 'testing/export_link_fuzz_seeds'
test('export/link_seeds',
  executable('export_link_replay', fuzz_replay, 'testing/export_link_fuzz.c', link_with: test_stream_lib,
    dependencies: [export_dep, test_helpers, test_program]),
  args: files(export_seeds / 'auth', export_seeds / 'handover', export_seeds / 'refused'), suite: 'unit')

if get_option('fuzz')
  fuzzers += executable('export_link_fuzz', 'testing/export_link_fuzz.c',
    link_with: test_stream_lib, dependencies: [export_dep, libfuzzer])
endif
