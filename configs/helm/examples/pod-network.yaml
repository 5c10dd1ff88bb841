# A cluster of three primaries and three replicas on the pod network. Clients connect to slotwire-ready:6379.
# Replace the image in both places, and create the password and the cluster secret first. See docs/guide/containers.md.
#
#   kubectl create secret generic slotwire --from-file=password=FILE
#   openssl rand -hex 32 | kubectl create secret generic slotwire-bus --from-file=secret=/dev/stdin
#
# FILE must not end with a newline, which would become part of the password.
# The keeper only creates the cluster and reconnects its nodes. Without its --connect-only, it also replaces
# lost nodes, adds new ones, separates the copies of a shard and evens out the slots.
# Repeat your edits before you apply it over an installation: this file resets the number of pods, without draining any.
passwordSecret: slotwire
clusterSecret: slotwire-bus
metrics: {alerts: false}
keeperConnectsOnly: true
