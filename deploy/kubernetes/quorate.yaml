# Three nodes of Quorate, for any namespace. docs/KUBERNETES.md says how to use it.
# Clients in the cluster reach them at http://quorate:4001, or http://quorate.<namespace>.svc:4001.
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
# Gives each node a name of its own, such as quorate-0.quorate-nodes.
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
# Two of three nodes have to serve, so one at a time may be evicted.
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
# Nodes know no passwords yet: only they may reach the port for peers.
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
  # A node alone never gets ready, so none can wait for the one before it.
  podManagementPolicy: Parallel
  selector:
    matchLabels: *labels
  template:
    metadata:
      labels: *labels
    spec:
      # Kubernetes would add variables of the service that look like settings: QUORATE_…
      enableServiceLinks: false
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 15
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
            - name: QUORATE_PEER_LISTEN
              value: 0.0.0.0:5001
            # Every pod that reaches the ports may do everything. With certificates from a secret,
            # leave this out: docs/SECURITY.md.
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
          # A node with much data takes a while to read it: up to five minutes are fine.
          startupProbe:
            httpGet: { path: /livez, port: client }
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 150
          readinessProbe:
            httpGet: { path: /readyz, port: client }
            periodSeconds: 5
            timeoutSeconds: 5
          # A busy node is no dead one: a restart would only add to its work.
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
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 2Gi
