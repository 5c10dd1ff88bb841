# Three Redis Cluster nodes, each on an SR-IOV virtual function that is bound to vfio-pci. See docs/guide/containers.md.
# Replace the image, the resource name and the addresses, which the keeper needs a route to.
# In metrics-allow, list the subnets of the machines, the pods and the scrapers. The readiness probe fails otherwise.
# The key "password" of the Secret "slotwire" is the password, and the key "secret" of "slotwire-bus" the cluster secret.
# The keeper adds no nodes. Before you remove its --connect-only, set --replicas to your replicas per shard.
# Repeat your edits before you apply it over an installation: this file resets the number of pods, without draining any.
# scripts/kubernetes-examples has rendered this file from the chart, with configs/helm/examples/sriov.yaml.
---
# Only the nodes need to reach the cluster bus.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: slotwire
  labels:
    app.kubernetes.io/component: node
    app.kubernetes.io/instance: slotwire
    app.kubernetes.io/name: slotwire
    app.kubernetes.io/version: 0.7.0-dev
spec:
  podSelector:
    matchLabels: {app: slotwire}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 6379}]
    - ports: [{port: 16379}]
      from: [{podSelector: {matchLabels: {app: slotwire}}}]
    - ports: [{port: 9121}]
      from: [{podSelector: {}}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: slotwire
  labels:
    app.kubernetes.io/component: node
    app.kubernetes.io/instance: slotwire
    app.kubernetes.io/name: slotwire
    app.kubernetes.io/version: 0.7.0-dev
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: slotwire}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: slotwire
  labels:
    app.kubernetes.io/component: node
    app.kubernetes.io/instance: slotwire
    app.kubernetes.io/name: slotwire
    app.kubernetes.io/version: 0.7.0-dev
automountServiceAccountToken: false
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: slotwire
  labels:
    app.kubernetes.io/component: node
    app.kubernetes.io/instance: slotwire
    app.kubernetes.io/name: slotwire
    app.kubernetes.io/version: 0.7.0-dev
data:
  # Only the hooks read these three.
  shards: "3"
  pods: "3"
  syncReplication: "false"
  directives.conf: |
    cluster-enabled yes
    cluster-secret-file /etc/slotwire-bus/secret
    gateway 192.0.2.1
    hugepages yes
    lcores 2
    maxmemory 4096mb
    metrics-allow 198.51.100.0/24
    metrics-bind "*" "-::*"
    metrics-port 9121
    shutdown-on-sigterm failover
  slotwire-0_address: |
    ip 192.0.2.10/24
  slotwire-1_address: |
    ip 192.0.2.11/24
  slotwire-2_address: |
    ip 192.0.2.12/24
---
apiVersion: v1
kind: Service
metadata:
  name: slotwire
  labels:
    app.kubernetes.io/component: node
    app.kubernetes.io/instance: slotwire
    app.kubernetes.io/name: slotwire
    app.kubernetes.io/version: 0.7.0-dev
spec:
  clusterIP: None
  # The keeper needs the names of the pods before they are ready.
  publishNotReadyAddresses: true
  selector: {app: slotwire}
  ports: [{name: redis, port: 6379}]
---
# Creates, grows and repairs the cluster. It removes no running node, and the cluster serves and fails over without it.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: slotwire-keeper
  labels:
    app.kubernetes.io/component: keeper
    app.kubernetes.io/instance: slotwire
    app.kubernetes.io/name: slotwire
    app.kubernetes.io/version: 0.7.0-dev
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {app: slotwire-keeper}
  template:
    metadata:
      labels:
        app: slotwire-keeper
        app.kubernetes.io/component: keeper
        app.kubernetes.io/instance: slotwire
        app.kubernetes.io/name: slotwire
        app.kubernetes.io/version: 0.7.0-dev
    spec:
      serviceAccountName: "slotwire"
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: keeper
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          resources:
            limits:
              memory: 128Mi
            requests:
              cpu: 50m
              memory: 32Mi
          image: "registry.example.org/slotwire:0.7.0-dev"
          imagePullPolicy: IfNotPresent
          terminationMessagePolicy: FallbackToLogsOnError
          env:
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: SLOTWIRE_PASSWORD, valueFrom: {secretKeyRef: {name: "slotwire", key: password}}}
            # For kubectl exec.
            - {name: REDISCLI_AUTH, valueFrom: {secretKeyRef: {name: "slotwire", key: password}}}
          args:
            - slotwire
            - cluster
            - reconcile
            - --replicas
            - "0"
            - --yes
            - --watch
            - --connect-only
            - "192.0.2.10"
            - "192.0.2.11"
            - "192.0.2.12"
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: slotwire
  labels:
    app.kubernetes.io/component: node
    app.kubernetes.io/instance: slotwire
    app.kubernetes.io/name: slotwire
    app.kubernetes.io/version: 0.7.0-dev
  annotations:
    slotwire/shards: "3"
spec:
  serviceName: slotwire
  replicas: 3
  podManagementPolicy: OrderedReady
  minReadySeconds: 35
  selector:
    matchLabels: {app: slotwire}
  template:
    metadata:
      labels:
        app: slotwire
        app.kubernetes.io/component: node
        app.kubernetes.io/instance: slotwire
        app.kubernetes.io/name: slotwire
        app.kubernetes.io/version: 0.7.0-dev
      annotations:
        checksum/directives: 07faf05fb65499e5c1f3af7a7614e553b97e8cf4464a43376123a7e9552c3f5a
        prometheus.io/port: "9121"
        prometheus.io/scrape: "true"
    spec:
      serviceAccountName: "slotwire"
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 120
      securityContext:
        seccompProfile:
          type: RuntimeDefault
      # These are preferences, because a strict rule could keep a pod from the machine that has its volume.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {app: slotwire}}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app: slotwire
              topologyKey: kubernetes.io/hostname
            weight: 100
      containers:
        - name: slotwire
          image: "registry.example.org/slotwire:0.7.0-dev"
          imagePullPolicy: IfNotPresent
          terminationMessagePolicy: FallbackToLogsOnError
          env:
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: SLOTWIRE_PASSWORD, valueFrom: {secretKeyRef: {name: "slotwire", key: password}}}
            # For kubectl exec.
            - {name: REDISCLI_AUTH, valueFrom: {secretKeyRef: {name: "slotwire", key: password}}}
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: MACHINE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
          args: [
            --include, /etc/slotwire-config/directives.conf,
            --nic, "pci:env:PCIDEVICE_INTEL_COM_SRIOV_VFIO",
            --include, /etc/slotwire-config/$(POD_NAME)_address,
            --availability-zone, $(MACHINE),
            ]
          ports:
            - {name: redis, containerPort: 6379}
            - {name: bus, containerPort: 16379}
            - {name: metrics, containerPort: 9121}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              add:
              - IPC_LOCK
              drop:
              - ALL
            readOnlyRootFilesystem: false
            runAsNonRoot: false
            runAsUser: 0
          resources:
            # Whole CPUs and equal requests and limits get exclusive CPUs from the static CPU manager policy. The
            # additional CPU is for the control thread and the AOF writer.
            limits:
              cpu: 3
              memory: 6Gi
              hugepages-2Mi: 256Mi
              intel.com/sriov_vfio: 1
          # A node that is loading its data is alive. A script may stall an lcore for two minutes.
          # /healthz fails while the link is down, which a restart would not repair.
          startupProbe: {httpGet: {path: /healthz/lcores, port: metrics}, periodSeconds: 2, timeoutSeconds: 5, failureThreshold: 150}
          livenessProbe: {httpGet: {path: /healthz/lcores, port: metrics}, periodSeconds: 10, timeoutSeconds: 10, failureThreshold: 12}
          readinessProbe:
            # The next pod starts only when this one is ready, so readiness cannot depend on the cluster.
            httpGet: {path: /readyz/local, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 5
          lifecycle:
            # The node needs no such hook, but the certification of telecom workloads requires one.
            postStart: {exec: {command: ["true"]}}
            # The pod leaves the Service before SIGTERM makes a primary hand over its slots.
            preStop: {exec: {command: [sleep, "2"]}}
          volumeMounts:
            - {name: data, mountPath: /var/lib/slotwire}
            - {name: config, mountPath: /etc/slotwire-config, readOnly: true}
            - {name: bus, mountPath: /etc/slotwire-bus, readOnly: true}
      volumes:
        - {name: config, configMap: {name: slotwire}}
        - {name: bus, secret: {secretName: "slotwire-bus"}}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 20Gi
