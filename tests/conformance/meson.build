# Beside stock nodes on the loopback.
if cmocka.found()
  foreach name, sources : {'bus': ['bus_peer.c'], 'nodes_conf': []}
    test('conformance/' + name,
      executable(name + '_redis_test', name + '_redis_test.c', 'stock_node.c', sources,
        link_with: common_test_lib, dependencies: [cluster_dep, cmocka]),
      suite: 'conformance', is_parallel: false, priority: -10, timeout: 180)
  endforeach
endif

# No node is needed: what scripts see of Lua, beside redis-server's.
lua_run = executable('lua_run', 'lua_run.c', dependencies: [sandbox_alone_dep, test_program])
test('conformance/lua_libraries', find_program('lua_libraries.py'), args: [lua_run], suite: 'conformance', timeout: 300)
