# A cluster of three primaries and three replicas on the pod network. Clients connect to slotwire:6379.
# Replace the image in both places, and create the password and the cluster secret first. See docs/guide/containers.md.
#
#   kubectl create secret generic slotwire --from-file=password=FILE
#   openssl rand -hex 32 | kubectl create secret generic slotwire-bus --from-file=secret=/dev/stdin
#
# FILE must not end with a newline, which would become part of the password.
apiVersion: v1
kind: Service
metadata:
  name: slotwire
spec:
  clusterIP: None
  # The keeper needs the names of the pods before they are ready.
  publishNotReadyAddresses: true
  selector:
    app: slotwire
  ports:
    - {name: redis, port: 6379}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: slotwire
spec:
  serviceName: slotwire
  replicas: 6
  # No pod can become ready without the others.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app: slotwire
  template:
    metadata:
      labels:
        app: slotwire
    spec:
      terminationGracePeriodSeconds: 120
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      # The keeper does not know the machines. With fewer than six, a primary and its replica may share one.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app: slotwire
      containers:
        - name: slotwire
          image: registry.example.org/slotwire:0.5.0-dev
          # Clients are redirected to host names, which remain valid when the addresses change.
          args: [--cluster-enabled, "yes",
                 --cluster-secret-file, /etc/slotwire-bus/secret,
                 --cluster-announce-ip, $(POD_IP),
                 --cluster-announce-hostname, $(POD_NAME).slotwire.$(NAMESPACE).svc,
                 --cluster-preferred-endpoint-type, hostname,
                 --shutdown-on-sigterm, failover,
                 --maxmemory, 1gb]
          env:
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: SLOTWIRE_PASSWORD, valueFrom: {secretKeyRef: {name: slotwire, key: password}}}
            # For the probes and for kubectl exec.
            - {name: REDISCLI_AUTH, valueFrom: {secretKeyRef: {name: slotwire, key: password}}}
          ports:
            - {name: redis, containerPort: 6379}
            - {name: bus, containerPort: 16379}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources:
            requests: {cpu: 1, memory: 1536Mi}
            limits: {memory: 1536Mi}
          # A node that is loading its data replies with -LOADING: it is alive, but not ready.
          livenessProbe:
            exec:
              command: [redis-cli, ping]
            timeoutSeconds: 10
            failureThreshold: 12
          # A replica is ready once it has synchronised, so a rolling update does not stop its primary before that.
          readinessProbe:
            exec:
              command:
                - sh
                - -c
                - >-
                  redis-cli cluster info | grep -q ^cluster_state:ok &&
                  redis-cli info replication | grep -qE '^(role:master|master_link_status:up)'
            periodSeconds: 5
            timeoutSeconds: 5
          volumeMounts:
            - {name: data, mountPath: /var/lib/slotwire}
            - {name: bus, mountPath: /etc/slotwire-bus, readOnly: true}
      volumes:
        - {name: bus, secret: {secretName: slotwire-bus}}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 5Gi
---
# Creates the cluster, and reconnects the nodes when their addresses have changed.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: slotwire-keeper
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels:
      app: slotwire-keeper
  template:
    metadata:
      labels:
        app: slotwire-keeper
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: keeper
          image: registry.example.org/slotwire:0.5.0-dev
          # The number of replicas per primary, and every pod of the StatefulSet.
          args: [slotwire-cluster-keeper, "1",
                 slotwire-0.slotwire.$(NAMESPACE).svc, slotwire-1.slotwire.$(NAMESPACE).svc,
                 slotwire-2.slotwire.$(NAMESPACE).svc, slotwire-3.slotwire.$(NAMESPACE).svc,
                 slotwire-4.slotwire.$(NAMESPACE).svc, slotwire-5.slotwire.$(NAMESPACE).svc]
          env:
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: SLOTWIRE_PASSWORD, valueFrom: {secretKeyRef: {name: slotwire, key: password}}}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources:
            requests: {cpu: 50m, memory: 32Mi}
            limits: {memory: 64Mi}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: slotwire
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app: slotwire
---
# Only the nodes need to reach the cluster bus.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: slotwire
spec:
  podSelector:
    matchLabels:
      app: slotwire
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 6379}]
    - ports: [{port: 16379}]
      from:
        - podSelector:
            matchLabels:
              app: slotwire
