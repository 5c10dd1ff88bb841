# EAL set-up and ports: the only folder that sees rte_ethdev.
inc_drivers = include_directories('capture', 'dpdk', 'eal', 'ethdev', 'fault', 'host', 'offload', 'port', 'shared', 'xdp')

# Workarounds for defects in DPDK, which replace these functions at link time.
dpdk_wraps = ['rte_intr_efd_disable', 'rte_intr_callback_unregister', 'epoll_wait'] # dpdk_intr.c
dpdk_wraps += 'rte_net_make_rarp_packet' # dpdk_announce.c
dpdk_wraps += 'ioctl' # dpdk_ioctl.c
dpdk_wraps += 'rte_eth_link_get_nowait' # dpdk_bond.c
dpdk_workarounds = []
if dpdk.version().version_compare('<24.07')
  dpdk_workarounds += 'dpdk/dpdk_af_xdp.c'
  dpdk_wraps += 'xsk_umem__create'
endif

drivers_lib = static_library('drivers', dpdk_workarounds,
  'capture/capture_file.c', 'capture/capture_queue.c', 'capture/capture_tailqs.c', 'capture/capturer.c',
  'dpdk/dpdk_announce.c', 'dpdk/dpdk_bond.c', 'dpdk/dpdk_intr.c', 'dpdk/dpdk_ioctl.c', 'dpdk/dpdk_log.c', 'dpdk/dpdk_nvidia.c',
  'eal/eal.c', 'eal/eal_args.c', 'eal/eal_devices.c', 'eal/eal_folders.c', 'eal/eal_machine.c',
  'ethdev/ethdev_bond.c', 'ethdev/ethdev_bond_link.c', 'ethdev/ethdev_bond_queue.c', 'ethdev/ethdev_error.c',
  'ethdev/ethdev_fallback.c', 'ethdev/ethdev_filters.c', 'ethdev/ethdev_reset.c', 'ethdev/ethdev_rss.c',
  'ethdev/ethdev_setup.c', 'ethdev/ethdev_start.c', 'ethdev/ethdev_tap.c', 'ethdev/ethdev_wake.c', 'ethdev/ethdev_watchdog.c',
  'ethdev/nic_quirks.c', 'ethdev/port_ethdev.c',
  'fault/fault_queue.c', 'fault/fault_spec.c', 'fault/port_fault.c',
  'host/capabilities.c', 'host/host_netlink.c',
  'offload/offload.c', 'offload/rss_hash.c', 'offload/virtio_header.c',
  'port/port_claim.c', 'port/port_device.c', 'port/port_memory.c', 'port/port_monitor.c', 'port/port_open.c',
  'port/port_privileges.c', 'port/port_probe.c', 'port/port_relay.c', 'port/port_spec.c', 'port/port_standby.c',
  'port/port_tap.c', 'port/port_vlan.c', 'port/report.c', 'port/tx_stage.c',
  'shared/host_watch.c', 'shared/port_shared.c', 'shared/shared_check.c', 'shared/shared_driver.c',
  'shared/shared_interface.c', 'shared/shared_path.c',
  'xdp/bpf_assembler.c', 'xdp/xdp_endpoints.c', 'xdp/xdp_features.c', 'xdp/xdp_gate.c',
  'xdp/xdp_observer.c', 'xdp/xdp_program.c', 'xdp/xdp_socket.c',
  include_directories: inc_drivers, c_pch: dpdk_pch,
  dependencies: [common_dep, dpdk_headers, dependency('libbpf', version: '>=1.0'), dependency('libcap'),
    dependency('libmnl'), dependency('libxdp')])

# DPDK for executables, as a list of archives: Debian's own static list names libraries that it does not have. The
# list is derived from the installed archives, because every DPDK release adds, renames and removes some.
dpdk_libdir = dpdk.get_variable('libdir')
dpdk_installed = []
foreach file : run_command('ls', dpdk_libdir, env: {'LC_ALL': 'C'}, check: true).stdout().split('\n')
  if file.startswith('librte_') and file.endswith('.a')
    dpdk_installed += file.substring(7, -2)
  endif
endforeach
foreach name : ['eal', 'ethdev', 'gso', 'pdump', 'mempool_ring', 'bus_pci', 'bus_vdev', 'net_tap', 'net_vhost']
  if name not in dpdk_installed
    error('slotwire links DPDK statically, but @0@/librte_@1@.a is missing. '.format(dpdk_libdir, name) +
          'Install the static libraries of DPDK, or build DPDK from source and set PKG_CONFIG_PATH.')
  endif
endforeach

# Every installed network driver is linked, except these.
dpdk_nics_omitted = [
  'cnxk', 'dpaa', 'dpaa2', 'enetc', 'enetfec', 'mvneta', 'mvpp2', 'octeontx', 'pfe', 'thunderx', # built into SoCs
  'ark', 'ipn3ke', 'nfb', 'ntnic', # FPGAs
  'octeon_ep', # needs a kernel module that no distribution has
  'mana', # the nic directive cannot select its ports
  'failsafe', 'kni', 'null', 'pcap', 'softnic', 'vdev_netvsc'] # virtual devices that are not a port type
dpdk_shared = ['bsd', 'xdp', 'bpf', 'elf', 'numa', 'jansson', 'pcap', 'z', 'atomic', 'm', 'dl']
with_mlx5 = get_option('mlx5') and 'net_mlx5' in dpdk_installed
if with_mlx5
  dpdk_shared += ['mlx5', 'mlx4', 'ibverbs']
  dpdk_wraps += ['ibv_fork_init', 'ibv_is_fork_initialized'] # dpdk_nvidia.c
else
  dpdk_nics_omitted += ['mlx4', 'mlx5']
endif

# Drivers and buses register themselves in constructors, so they are linked whole. Libraries are linked as needed.
dpdk_driver_classes = ['baseband', 'bus', 'common', 'compress', 'crypto', 'dma', 'event', 'gpu', 'mempool', 'ml', 'net',
  'power', 'raw', 'regex', 'vdpa']
dpdk_whole = []
dpdk_group = []
foreach name : dpdk_installed
  words = name.split('_')
  if words.length() == 1 or words[0] not in dpdk_driver_classes
    dpdk_group += name
  elif words[0] == 'net' and name.substring(4) not in dpdk_nics_omitted
    dpdk_whole += name
  elif words[0] == 'common' and 'net_' + words[1] in dpdk_installed and words[1] not in dpdk_nics_omitted
    dpdk_whole += name
  elif name in ['bus_auxiliary', 'bus_pci', 'bus_vdev', 'bus_vmbus', 'mempool_ring']
    dpdk_whole += name
  endif
endforeach

dpdk_whole_args = []
foreach name : dpdk_wraps
  dpdk_whole_args += ['-Wl,--wrap=' + name, '-Wl,-u,__wrap_' + name]
endforeach
dpdk_whole_args += '-Wl,--whole-archive'
foreach name : dpdk_whole
  dpdk_whole_args += dpdk_libdir / 'librte_' + name + '.a'
endforeach
dpdk_group_args = ['-Wl,--no-whole-archive', '-Wl,--start-group']
foreach name : dpdk_group
  dpdk_group_args += dpdk_libdir / 'librte_' + name + '.a'
endforeach
dpdk_group_args += ['-Wl,--end-group', '-Wl,--as-needed']
foreach name : dpdk_shared
  dpdk_group_args += '-l' + name
endforeach
dpdk_link_dep = declare_dependency(link_args: dpdk_whole_args + dpdk_group_args)
if nodesim # it loads many copies of the node, and they open no port
  dpdk_link_dep = dpdk.partial_dependency(link_args: true, links: true)
endif

drivers_dep = declare_dependency(
  include_directories: inc_drivers,
  link_with: drivers_lib,
  dependencies: common_dep)

# The mock NIC (testing/mock_nic.h), and the functions that it replaces in main/slotwire-mock.
mock_nic_sources = files('testing/mock_control.c', 'testing/mock_device.c', 'testing/mock_frame.c', 'testing/mock_link.c',
  'testing/mock_profile.c', 'testing/mock_rx.c', 'testing/mock_tx.c')
mock_nic_link_args = []
foreach name : ['eal_buffers_used', 'eal_lcore_launch', 'eal_lcores_join', 'port_arguments_check', 'port_probe', 'readlink',
                'rte_eal_init', 'eal_device_driver']
  mock_nic_link_args += '-Wl,--wrap=' + name
endforeach
foreach name : ['allmulticast_enable', 'dev_adjust_nb_rx_tx_desc', 'dev_configure', 'dev_default_mac_addr_set',
                'dev_get_port_by_name', 'dev_info_get', 'dev_reset', 'dev_rss_reta_update', 'dev_rx_intr_ctl_q_get_fd',
                'dev_rx_intr_disable', 'dev_rx_intr_enable', 'dev_set_mc_addr_list', 'dev_set_mtu', 'dev_start', 'dev_stop',
                'dev_vlan_filter', 'macaddr_get', 'promiscuous_enable', 'rx_queue_setup', 'stats_get', 'tx_done_cleanup',
                'tx_queue_setup', 'xstats_get', 'xstats_get_names', 'rx_burst_mode_get', 'tx_burst_mode_get']
  mock_nic_link_args += '-Wl,--wrap=rte_eth_' + name
endforeach

if with_tests
  test('conformance/newest_dpdk', files('../tests/newest_dpdk.py'), args: meson.project_build_root(), suite: 'conformance',
    timeout: 600)
endif

if cmocka.found()
  # EAL keeps much of its memory until the process ends.
  drivers_test_env = environment({'LSAN_OPTIONS': 'detect_leaks=0'})
  drivers_test_lib = static_library('drivers_test', 'testing/test_nic.c', 'testing/test_eal.c', 'testing/test_netns.c', 'testing/test_pcapng.c',
    c_args: '-DALLOW_EXPERIMENTAL_API', # rte_ipv4_udptcp_cksum_verify
    dependencies: [drivers_dep, dpdk_headers])
  # What test_nic.c stands in front of.
  test_nic_link_args = []
  foreach name : ['port_probe', 'rte_eth_dev_get_port_by_name', 'rte_eth_dev_info_get', 'rte_eth_dev_configure',
                  'rte_eth_dev_start', 'rte_eth_dev_rss_reta_update', 'rte_eth_rx_queue_setup',
                  'rte_eth_dev_callback_register', 'rte_eth_dev_callback_unregister', 'rte_eth_dev_reset',
                  'rte_eth_dev_vlan_filter', 'rte_eth_dev_set_mc_addr_list', 'rte_eth_allmulticast_enable']
    test_nic_link_args += '-Wl,--wrap=' + name
  endforeach
  drivers_tests = {
    'unit': ['capture/capturer', 'dpdk/dpdk_intr', 'dpdk/dpdk_log', 'drivers_linked', 'eal/eal', 'eal/eal_args',
      'ethdev/port_nic', 'ethdev/port_nic_setup', 'fault/fault_spec', 'fault/port_fault', 'offload/offload', 'port/port_memory',
      'port/port_spec', 'port/port_vlan', 'shared/shared_driver'],
    'port': ['port/port_probe', 'port/port_queues', 'port/port_standby', 'port/port_tap', 'port/port_veth', 'port/port_virtio',
      'xdp/xdp_program'], # in network namespaces of their own: need root
    'vm': ['eal/eal_together'], # changes the machine's hugepages
  }
  foreach suite, names : drivers_tests
    foreach path : names
      name = fs.name(path)
      drivers_test = executable(name + '_test', path + '_test.c', link_with: drivers_test_lib,
        link_args: [name.startswith('port_nic') ? test_nic_link_args : [], name == 'capturer' ? '-Wl,--wrap=aligned_alloc' : []],
        c_args: with_mlx5 ? '-DWITH_MLX5' : [],
        dependencies: [drivers_dep, dpdk_headers, dpdk_link_dep, cmocka])
      test('drivers/' + name, drivers_test, env: drivers_test_env, suite: suite == 'vm' ? suite : [suite, 'vm'],
        is_parallel: suite == 'unit')
    endforeach
  endforeach
endif

if get_option('fuzz')
  fuzzers += executable('spec_fuzz', 'testing/spec_fuzz.c', dependencies: [drivers_dep, libfuzzer])
endif
