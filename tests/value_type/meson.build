# The node's own objects and libraries, with one more value type. The lab expects the name slotwire.
toy_node = executable('slotwire', 'toy_type.c', objects: slotwire.extract_all_objects(recursive: false),
  dependencies: [slotwire_deps, test_program], build_by_default: false)

test('types/missing_operation', files('missing_operation.py'), args: meson.project_build_root(), suite: 'unit',
  timeout: 120)
