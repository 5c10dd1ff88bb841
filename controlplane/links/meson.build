inc_links = include_directories('.')

links_lib = static_library('links', 'acceptor.c', 'bind_list.c', 'bus_port.c', 'links.c', 'peer_names.c', 'unix_listen.c',
  include_directories: inc_links,
  dependencies: cluster_dep)

links_dep = declare_dependency(include_directories: inc_links, link_with: links_lib,
  dependencies: cluster_dep)

if cmocka.found()
  foreach name : ['bus_port', 'links', 'acceptor']
    test('links/' + name,
      executable(name + '_test', name + '_test.c', link_with: test_folder_lib, dependencies: [links_dep, cmocka]),
      suite: 'unit')
  endforeach
endif
