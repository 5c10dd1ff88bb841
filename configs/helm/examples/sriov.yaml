# Three Redis Cluster nodes, each on an SR-IOV virtual function that is bound to vfio-pci. See docs/guide/containers.md.
# Replace the image, the resource name and the addresses, which the keeper needs a route to.
# In metrics-allow, list the subnets of the machines, the pods and the scrapers. The readiness probe fails otherwise.
# The key "password" of the Secret "slotwire" is the password, and the key "secret" of "slotwire-bus" the cluster secret.
# The keeper adds no nodes. Before you remove its --connect-only, set --replicas to your replicas per shard.
# Repeat your edits before you apply it over an installation: this file resets the number of pods, without draining any.
passwordSecret: slotwire
clusterSecret: slotwire-bus
metrics: {alerts: false}
directives: {metrics-allow: [198.51.100.0/24]}
replicas: 0
keeperConnectsOnly: true
lcores: 2
memory: 6Gi
storage: {size: 20Gi}
podManagementPolicy: OrderedReady
network:
  type: sriov
  addresses: [192.0.2.10/24, 192.0.2.11/24, 192.0.2.12/24]
  gateway: 192.0.2.1
