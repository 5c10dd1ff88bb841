# Each trial of main.py starts its own Kubernetes. image.sh rebuilds the image when the node has changed.
foreach trial : [
  'first_starts', 'restricted', 'tls', 'other_networks',
  'rollout', 'rollout_dns_cache', 'resize', 'rollback', 'failing_hook', 'drain', 'upgrade',
  'lost_volume', 'all_pods_deleted', 'frozen_machine', 'lost_volume_sync', 'all_pods_deleted_sync', 'frozen_machine_sync',
]
  test('kubernetes/' + trial, files('run'), args: trial, suite: 'kubernetes', env: tests_env, timeout: 3600,
    is_parallel: false, depends: slotwire)
endforeach
