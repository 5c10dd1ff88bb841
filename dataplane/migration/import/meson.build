inc_import = include_directories('.')

import_sources = files('import.c', 'import_apply.c', 'import_batch.c',
  'import_establish.c', 'import_marker.c', 'import_memory.c')
import_lib = static_library('import', import_sources,
  include_directories: inc_import,
  dependencies: exec_dep)

import_dep = declare_dependency(
  include_directories: inc_import,
  link_with: import_lib,
  dependencies: exec_dep)

node_tests += {'import/import': files('import_test.c'), 'migration/copy': files('copy_test.c')}

import_seeds = 'testing/import_establish_fuzz_seeds'
test('import/establish_seeds',
  executable('import_establish_replay', fuzz_replay, 'testing/import_establish_fuzz.c', dependencies: [import_dep, test_program]),
  args: files(import_seeds / 'aux', import_seeds / 'ranges', import_seeds / 'reordered'), suite: 'unit')

if get_option('fuzz')
  fuzzers += executable('import_establish_fuzz', 'testing/import_establish_fuzz.c',
    dependencies: [import_dep, libfuzzer])
endif
