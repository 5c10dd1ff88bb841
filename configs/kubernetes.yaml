# Three Redis Cluster nodes, each on an SR-IOV virtual function that is bound to vfio-pci. See docs/guide/containers.md.
# Replace the image, the resource name, the addresses and the Secret "slotwire", whose key "password" must exist.
# The key "secret" of the Secret "slotwire-bus" is the cluster secret.
apiVersion: v1
kind: Service
metadata:
  name: slotwire
spec:
  # Only for the StatefulSet. Clients connect to the nodes' own addresses, outside the pod network.
  clusterIP: None
  selector:
    app: slotwire
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: slotwire
spec:
  serviceName: slotwire
  replicas: 3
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
      containers:
        - name: slotwire
          image: registry.example.org/slotwire:0.5.0-dev
          # Pod N has the address 192.0.2.(10 + N). The password is passed on standard input, not on the command line.
          command:
            - bash
            - -c
            - |
              exec slotwire - << END
              nic pci:env:PCIDEVICE_INTEL_COM_SRIOV_VFIO
              ip 192.0.2.$((10 + ${HOSTNAME##*-}))/24
              gateway 192.0.2.1
              redis-compatibility 7.4
              lcores 2
              hugepages yes
              maxmemory 4gb
              dir /var/lib/slotwire
              unixsocket /var/lib/slotwire/slotwire.sock
              appendonly yes
              cluster-enabled yes
              cluster-secret-file /etc/slotwire-bus/secret
              requirepass "$REDISCLI_AUTH"
              masterauth "$REDISCLI_AUTH"
              END
          env:
            - name: REDISCLI_AUTH
              valueFrom:
                secretKeyRef: {name: slotwire, key: password}
          # Container runtimes give added capabilities and devices only to root.
          securityContext:
            runAsUser: 0
            allowPrivilegeEscalation: false
            capabilities:
              drop: [ALL]
              add: [IPC_LOCK]
          # Whole CPUs and equal requests and limits get exclusive CPUs from the static CPU manager policy. The third CPU
          # is for the control thread and the AOF writer.
          resources:
            limits:
              cpu: 3
              memory: 6Gi
              hugepages-2Mi: 256Mi
              intel.com/sriov_vfio: 1
          # A node that is loading its data replies with -LOADING: it is alive, but not ready.
          startupProbe:
            exec: &replies
              command: [redis-cli, -s, /var/lib/slotwire/slotwire.sock, ping]
            periodSeconds: 2
            failureThreshold: 60
          livenessProbe:
            exec: *replies
            timeoutSeconds: 10
            failureThreshold: 6
          readinessProbe:
            exec:
              command: [redis-cli, -e, -s, /var/lib/slotwire/slotwire.sock, ping]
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
            storage: 20Gi
