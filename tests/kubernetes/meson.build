# Each trial of main.py starts its own Kubernetes. image.sh rebuilds the image when the node has changed.
foreach trial : [
  'other_networks',
  'rollout',
  'rollout_dns_cache',
  'resize',
  'lost_volume',
  'lost_volume_sync',
]
  test('kubernetes/' + trial, files('run'), args: trial, suite: 'kubernetes', env: tests_env, timeout: 3600,
    is_parallel: false, depends: slotwire)
endforeach
