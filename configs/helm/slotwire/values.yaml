# See docs/guide/containers.md. Changing `storage` or `podManagementPolicy` needs a new StatefulSet.
image:
  repository: registry.example.org/slotwire
  tag: "" # empty: the chart's version
  pullPolicy: IfNotPresent
  pullSecrets: []

shards: 3
# Replicas per shard. The default is 1, or 2 with syncReplication. A single shard needs 2 to fail over.
# replicas: 1
# false: sync-replication auto, under which replies wait for the in-sync replicas and no write is rejected.
# true: sync-replication yes and appendfsync always. For asynchronous replication, set directives.sync-replication to "no".
syncReplication: false

# For each node. The chart derives maxmemory from `memory`, which must be at least 512Mi, or 256Mi without the AOF.
memory: 1536Mi
lcores: 1
cpu: "" # empty: one for each lcore. On SR-IOV it is one more, and also the limit.
storage:
  enabled: true # false: a cache without volumes, AOF and snapshots
  size: 5Gi
  className: "" # empty: the default class

# Further directives, such as {maxmemory-policy: allkeys-lru, save: [900, 1]}. A list of lists repeats a directive.
# They are sorted by name, and stored in a ConfigMap, so put passwords into filesSecret.
directives: {}
filesSecret: "" # a Secret that is mounted at /etc/slotwire-files, for directives such as `include` and `aclfile`

# Names of existing Secrets. For an empty name, the chart generates one, which survives upgrades and uninstalling.
passwordSecret: "" # with the key "password"
clusterSecret: "" # with the key "secret"
tls:
  enabled: false # replaces plaintext on port 6379, and between the nodes
  existingSecret: "" # with tls.crt, tls.key and ca.crt; for *.NAME.NAMESPACE.svc and NAME-ready.NAMESPACE.svc

# The copies of a shard are kept on different machines, or with `zone` in different zones.
failureDomain: machine
zones: {} # by machine. Empty: the Nodes' labels at the time of the installation or upgrade.

network:
  # kernel: needs no privileges.
  # shared: AF_XDP on the pod's interface. The container has root and `capabilities`; the node drops both after startup.
  # sriov: a virtual function on vfio-pci. Runs as root with IPC_LOCK.
  type: kernel
  interface: eth0
  capabilities: [BPF, NET_ADMIN, NET_RAW, IPC_LOCK, SETUID, SETGID]
  # For SR-IOV. The pod network needs a route to the addresses, unless keeperAnnotations attach another network.
  # directives.metrics-allow must list the subnets of the machines, the pods and the scrapers.
  resource: intel.com/sriov_vfio
  hugepages: 256Mi
  addresses: [] # one for each pod, with its prefix length. A pod reads its own only at startup.
  gateway: ""

metrics:
  operator: false # a PodMonitor and a PrometheusRule, instead of annotations and a ConfigMap
  alerts: true
  labels: {} # for these objects
networkPolicy:
  enabled: true
  clients: [] # the peers that may connect to port 6379. Empty: all.
  scrapers: [] # the same for port 9121, which has no password. Empty: the pods of this namespace.
  extraIngress: [] # further rules, such as for the ports of extraContainers

# The keeper only creates the cluster and reconnects its nodes. You add new pods with `slotwire cluster reconcile`.
keeperConnectsOnly: false
# Ends the hook that drains pods. Keep it 30 s below Helm's --timeout, or the hook continues after Helm has failed.
drainDeadlineSeconds: 270
# Passes --allow-eviction to that hook, so that a full cache can shrink. The remaining nodes then evict keys.
drainAllowsEviction: false
# A rollout must wait until the cached DNS record of a restarted pod has expired.
minReadySeconds: 35
# OrderedReady is for the SR-IOV example. Its rollouts do not wait for replicas to synchronise.
podManagementPolicy: Parallel

# For all objects. Changing the name of an installed release creates another cluster.
fullnameOverride: "" # empty: the release's name, with -slotwire appended unless it contains that word
commonLabels: {} # also for the pods
commonAnnotations: {}

# For the nodes' pods, in the syntax of Kubernetes.
podLabels: {}
podAnnotations: {}
affinity: {} # nodeAffinity applies to all pods. podAntiAffinity replaces the preference for separate machines.
topologySpreadConstraints: [] # replaces the preference for an even spread
extraContainers: []
extraInitContainers: []
extraVolumes: []
# For the node's container.
extraEnv: []
extraEnvFrom: []
extraVolumeMounts: []

# For the keeper, the Jobs and the test.
keeperLabels: {}
keeperAnnotations: {}
keeperResources: {} # replaces the requests of 50m and 32Mi, or the limit of 128Mi

# For all pods. Each field of a security context replaces the chart's, which are those of Pod Security "restricted", a
# read-only root file system, and 10001 as runAsUser, runAsGroup and fsGroup. With `shared` or `sriov`, the node's
# container starts as root regardless.
podSecurityContext: {}
containerSecurityContext: {}
adaptSecurityContext: auto # omits those three IDs on OpenShift, which assigns them. force: everywhere. disabled: nowhere.
serviceAccount:
  name: "" # an existing account. Empty: the chart's.
  annotations: {} # for the chart's account
nodeSelector: {}
tolerations: []
priorityClassName: ""
runtimeClassName: ""
