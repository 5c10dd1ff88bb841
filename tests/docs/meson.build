# The manual: its links, and the examples of each page.
example_pages = ['README.md']
foreach name : ['acl', 'bonding', 'cluster-secret', 'caching', 'cluster', 'configuration', 'containers', 'floating-ips', 'install', 'json',
  'kernel-sockets', 'migrating-from-redis', 'networks', 'nic-setup', 'persistence', 'replication', 'service', 'shared-interface', 'slot-migration',
  'sync-replication', 'tls', 'two-servers', 'bloom-filters']
  example_pages += 'docs/guide/' + name + '.md'
endforeach
foreach name : ['adding-a-shard', 'backup-and-restore', 'deploying', 'monitoring', 'packet-capture',
  'replacing-a-machine', 'restoring-to-a-time', 'scrub', 'sizing-and-tuning', 'standby', 'upgrading']
  example_pages += 'docs/operations/' + name + '.md'
endforeach

# The sanitizer run does not repeat them: other lab tests cover the same code.
if get_option('b_sanitize') == 'none'
  test('manual/links', files('links.py'), suite: 'unit')
  test('manual/messages', files('messages.py'), suite: 'unit')
  test('manual/reference', find_program('../../scripts/docs'), args: '--check', suite: 'unit')
  test('manual/registered', files('examples.py'), args: ['--registered'] + example_pages, suite: 'unit')
  test('manual/self_test', files('examples.py'), args: '--self-test', suite: 'unit', env: tests_env, depends: slotwire)
  foreach page : example_pages
    test('manual/' + page.split('/')[-1].split('.')[0], files('examples.py'), args: page, suite: 'lab', env: tests_env,
      timeout: 300, depends: slotwire)
  endforeach
endif
