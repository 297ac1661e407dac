# A three-node Quorate cluster for any namespace. See docs/KUBERNETES.md.
# Clients in the cluster reach them at http://quorate:4001, or http://quorate.<namespace>.svc:4001.
# The pods start once the password of root is in a secret:
#   kubectl create secret generic quorate-root --from-literal password=…
apiVersion: v1
kind: Service
metadata:
  name: quorate
  labels: &labels
    app.kubernetes.io/name: quorate
spec:
  selector: *labels
  ports:
    - { name: client, port: 4001, targetPort: client }
---
# Gives each node a stable DNS name, such as quorate-0.quorate-nodes.
apiVersion: v1
kind: Service
metadata:
  name: quorate-nodes
  labels: &labels
    app.kubernetes.io/name: quorate
spec:
  clusterIP: None
  # Nodes are ready only once they have found each other.
  publishNotReadyAddresses: true
  selector: *labels
  ports:
    - { name: client, port: 4001, targetPort: client }
    - { name: peer, port: 5001, targetPort: peer }
---
# A quorum needs two of three nodes, so only one may be evicted at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: quorate
  labels: &labels
    app.kubernetes.io/name: quorate
spec:
  maxUnavailable: 1
  selector:
    matchLabels: *labels
---
# Without TLS, peers are not authenticated, so only the nodes may reach the peer port.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: quorate
  labels: &labels
    app.kubernetes.io/name: quorate
spec:
  podSelector:
    matchLabels: *labels
  policyTypes: [Ingress]
  ingress:
    - ports: [{ port: client }]
    - ports: [{ port: peer }]
      from:
        - podSelector:
            matchLabels: *labels
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: quorate
  labels: &labels
    app.kubernetes.io/name: quorate
spec:
  replicas: 3
  serviceName: quorate-nodes
  # A node is not ready without a quorum, so the pods must start in parallel.
  podManagementPolicy: Parallel
  # Check that all pods are ready before a change: see docs/KUBERNETES.md#upgrades.
  updateStrategy: { type: RollingUpdate, rollingUpdate: { partition: 0 } }
  selector:
    matchLabels: *labels
  template:
    metadata:
      labels: *labels
    spec:
      # Kubernetes would add service variables that look like settings: QUORATE_…
      enableServiceLinks: false
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 20
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: *labels
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: quorate
          image: quorate
          imagePullPolicy: IfNotPresent
          args: [serve]
          # Keep serving until the service has stopped sending new connections to this pod.
          lifecycle:
            preStop:
              exec: { command: [sleep, "5"] }
          env:
            - name: QUORATE_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: QUORATE_CLIENT_URL
              value: http://$(QUORATE_NAME).quorate-nodes.$(NAMESPACE).svc:4001
            # Names that end with .svc are allowed anyway.
            - name: QUORATE_ALLOW_HOST
              value: quorate.$(NAMESPACE),$(QUORATE_NAME).quorate-nodes
            # All addresses, of both IP versions.
            - name: QUORATE_CLIENT_LISTEN
              value: "[::]:4001"
            - name: QUORATE_PEER_LISTEN
              value: "[::]:5001"
            # Enables authentication before the first client is served.
            - name: QUORATE_ROOT_PASSWORD
              valueFrom:
                secretKeyRef: { name: quorate-root, key: password }
            # Allows ports without TLS. With certificates from a secret, remove this: see
            # docs/SECURITY.md.
            - name: QUORATE_INSECURE
              value: "true"
            - name: QUORATE_INITIAL_CLUSTER
              value: "\
                quorate-0=http://quorate-0.quorate-nodes:5001,\
                quorate-1=http://quorate-1.quorate-nodes:5001,\
                quorate-2=http://quorate-2.quorate-nodes:5001"
          ports:
            - { name: client, containerPort: 4001 }
            - { name: peer, containerPort: 5001 }
          # Allow up to five minutes for a node to load its data.
          startupProbe:
            httpGet: { path: /livez, port: client }
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 150
          readinessProbe:
            httpGet: { path: /readyz, port: client }
            periodSeconds: 5
            timeoutSeconds: 5
          # Tolerate slow responses: restarting a busy node would only add to its load.
          livenessProbe:
            httpGet: { path: /livez, port: client }
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 6
          resources:
            requests: { cpu: 250m, memory: 512Mi }
            limits: { memory: 1Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: tmp, mountPath: /tmp }
      volumes:
        - { name: tmp, emptyDir: {} }
  volumeClaimTemplates:
    # The API server adds the type if it is missing, which Argo CD can report as a difference.
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 2Gi
