# The trials of main.py share one Kubernetes. image.sh rebuilds the image when the node has changed.
test('kubernetes/trials', files('run'), suite: 'kubernetes', env: tests_env, timeout: 5400, is_parallel: false,
  depends: slotwire)
