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
# scripts/kubernetes-examples has rendered this file from the chart, with configs/helm/examples/pod-network.yaml.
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
  pods: "6"
  syncReplication: "false"
  directives.conf: |
    client-output-buffer-limit replica 192mb 48mb 60
    maxmemory-clients 96mb
    repl-backlog-size 64mb
    snapshot-memory-limit 16mb
    tcp-memory 16mb
    cluster-enabled yes
    cluster-preferred-endpoint-type hostname
    cluster-secret-file /etc/slotwire-bus/secret
    lcores 1
    maxmemory 1024mb
    metrics-allow 0.0.0.0/0 ::/0
    metrics-bind "*" "-::*"
    metrics-port 9121
    shutdown-on-sigterm failover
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
# The seed for clients. It has no pod that is empty, loading or stopping.
apiVersion: v1
kind: Service
metadata:
  name: slotwire-ready
  labels:
    app.kubernetes.io/component: node
    app.kubernetes.io/instance: slotwire
    app.kubernetes.io/name: slotwire
    app.kubernetes.io/version: 0.7.0-dev
spec:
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
            - "1"
            - --yes
            - --watch
            - --connect-only
            - slotwire-0.slotwire.$(NAMESPACE).svc
            - slotwire-1.slotwire.$(NAMESPACE).svc
            - slotwire-2.slotwire.$(NAMESPACE).svc
            - slotwire-3.slotwire.$(NAMESPACE).svc
            - slotwire-4.slotwire.$(NAMESPACE).svc
            - slotwire-5.slotwire.$(NAMESPACE).svc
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
  replicas: 6
  podManagementPolicy: Parallel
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
        checksum/directives: cd0e2ba61752ee2adeaf953429354b1e0a0664f03b3d2a716b8ce707709e3639
        prometheus.io/port: "9121"
        prometheus.io/scrape: "true"
    spec:
      serviceAccountName: "slotwire"
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 120
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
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
            --nic, "kernel",
            --cluster-announce-ip, $(POD_IP),
            --cluster-announce-hostname, $(POD_NAME).slotwire.$(NAMESPACE).svc,
            --availability-zone, $(MACHINE),
            ]
          ports:
            - {name: redis, containerPort: 6379}
            - {name: bus, containerPort: 16379}
            - {name: metrics, containerPort: 9121}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          resources:
            requests: {cpu: 1, memory: 1536Mi}
            limits: {memory: 1536Mi}
          # A node that is loading its data is alive. A script may stall an lcore for two minutes.
          startupProbe: {httpGet: {path: /healthz, port: metrics}, periodSeconds: 2, timeoutSeconds: 5, failureThreshold: 150}
          livenessProbe: {httpGet: {path: /healthz, port: metrics}, periodSeconds: 10, timeoutSeconds: 10, failureThreshold: 12}
          readinessProbe:
            # A replica is ready once it has synchronised, so a rollout does not stop its primary before that.
            httpGet: {path: /readyz/shard, port: metrics}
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
            storage: 5Gi
