inc_scripts = include_directories('.', 'lib')
# Linked statically, so that string_table.c, script_state.c and script_guard.c can replace internal functions, and lua_layout.h can call others.
lua_headers = dependency('lua5.1', version: '==5.1.5').partial_dependency(compile_args: true, includes: true)
lua = declare_dependency(dependencies: [lua_headers, cc.find_library('lua5.1', static: true), cc.find_library('m')],
  link_args: ['-Wl,--wrap=luaS_newlstr', '-Wl,-u,__wrap_luaS_newlstr'])
# The sandbox and its libraries. From the rest of the node they need only common/, script_pace() and protected_calls_open().
sandbox_lib = static_library('sandbox',
  'collector.c', 'lib/json_decode.c', 'lib/json_encode.c', 'lib/lib_base.c', 'lib/lib_bit.c', 'lib/lib_cjson.c', 'lib/lib_cmsgpack.c',
  'lib/lib_math.c', 'lib/lib_string.c', 'lib/lib_struct.c', 'lib/lib_table.c', 'lib/pattern.c', 'sandbox.c', 'lib/script_buffer.c',
  'lib/string_format.c', 'string_table.c',
  include_directories: [inc_scripts, include_directories('../../common/cpu')],
  dependencies: [common_dep, lua, xxhash])
sandbox_dep = declare_dependency(include_directories: inc_scripts, link_with: sandbox_lib, dependencies: lua)
sandbox_alone_dep = declare_dependency(sources: files('testing/no_node.c'), dependencies: sandbox_dep)

scripts_sources = files('declared_keys.c', 'function_env.c', 'function_register.c', 'lua_from_reply.c', 'lua_to_reply.c',
  'protected_calls.c', 'redis_api.c', 'registry.c', 'script_call.c', 'script_flags.c', 'script_guard.c', 'script_libraries.c',
  'script_library_list.c', 'script_lines.c', 'script_reclaim.c', 'script_run.c', 'script_running.c', 'script_settings.c',
  'script_state.c', 'script_store.c', 'script_yield.c', 'script_undo.c', 'small_blocks.c')
scripts_lib = static_library('scripts', scripts_sources,
  include_directories: inc_scripts,
  dependencies: [exec_dep, lua])
lua_wraps = []
foreach name : ['luaM_realloc_', 'luaC_link', 'luaF_findupval', 'luaH_set', 'luaH_setnum', 'luaK_storevar']
  lua_wraps += ['-Wl,--wrap=' + name, '-Wl,-u,__wrap_' + name]
endforeach
scripts_dep = declare_dependency(include_directories: inc_scripts, link_with: [scripts_lib, sandbox_lib],
  link_args: lua_wraps,
  dependencies: [exec_dep, lua])

if cmocka.found()
  test('scripts/libraries',
    executable('scripts_libraries_test', 'lib/libraries_test.c', dependencies: [common_dep, sandbox_alone_dep, cmocka]),
    suite: 'unit', timeout: 120)
  test('scripts/string_table',
    executable('scripts_string_table_test', 'string_table_test.c', link_args: '-Wl,--wrap=memcmp',
      dependencies: [sandbox_dep, cmocka]), suite: 'unit')
  test('scripts/lua_layout',
    executable('scripts_lua_layout_test', 'lua_layout_test.c', dependencies: [sandbox_dep, cmocka]), suite: 'unit')
  test('scripts/small_blocks',
    executable('scripts_small_blocks_test', 'small_blocks_test.c', 'small_blocks.c',
      dependencies: [common_dep, cmocka]), suite: 'unit')
endif
