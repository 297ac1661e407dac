# For a parent chart that depends on this one with `condition: quorate.enabled`.
enabled: true

# The number of members: 3 tolerate one failure, 5 tolerate two, and 1 is for development.
# It cannot change after the installation.
replicaCount: 3

# The name of the service and of the pods. The default is RELEASE-quorate.
fullnameOverride: ""

image:
  repository: quorate
  # The default is the version of the chart.
  tag: ""
  # Such as sha256:0123…, which takes precedence over the tag.
  digest: ""
  pullPolicy: IfNotPresent
  # Names of secrets.
  pullSecrets: []

# These cannot change after the installation.
persistence:
  size: 8Gi
  # The default is the cluster's default class. "-" selects volumes that have no class.
  storageClass: ""

# The quota for data is about a quarter of the memory limit, which must be 256Mi or more.
# It also decides the default of settings.client-connections: see "Sizing" in docs/CONFIGURATION.md.
# A limit below one of these default requests lowers that request.
resources:
  requests: { cpu: 250m, memory: 512Mi }
  limits: { memory: 1Gi }

tls:
  # TLS for clients and between members. It cannot change after the installation.
  enabled: false
  # A secret with tls.crt, tls.key and ca.crt. The certificate must allow server and client
  # authentication, and name NAME.NAMESPACE.svc, *.NAME-nodes.NAMESPACE.svc and localhost.
  # Without one, the chart creates the secret NAME-tls for ten years. Like the volumes, it outlives
  # `helm uninstall`. Tools that use `helm template`, such as Argo CD, need an existing secret.
  # docs/KUBERNETES.md describes how to renew either.
  existingSecret: ""

auth:
  # Either of these enables authentication before the first client is served.
  # They only set the first password: docs/KUBERNETES.md describes how to change it.
  rootPassword: ""
  existingSecret: ""
  existingSecretPasswordKey: password

# The chart needs auth.rootPassword, auth.existingSecret or client certificates
# (tls.enabled, settings.client-cert-auth and settings.trusted-ca-file), unless this is true.
# Without any of them, every pod that can reach the service can read and change everything.
insecure: false

backup:
  # Either s3://bucket/prefix, or the name of a ReadWriteMany claim.
  to: ""
  existingClaim: ""
  # A secret whose keys become environment variables, such as AWS_ACCESS_KEY_ID.
  # A restore uses it too, even if this release makes no backups.
  existingSecret: ""
  every: 6h
  keep: 28
  # An age recipient, which encrypts the backups.
  recipient: ""

# These take effect only when all pods start with empty volumes, so they can stay set.
restore:
  # A location such as s3://bucket/prefix, or one backup. The claim of the backups is at /backups.
  from: ""
  # An RFC 3339 time, a revision in quotes, or latest, which is the default for a location.
  to: ""
  # For encrypted backups, a secret with the secret keys of age.
  existingSecret: ""
  existingSecretIdentityKey: identity
  # The pods refuse to start without the data of any cluster that has backups in the location of
  # `backup`. List the ids of clusters whose data is not needed, or use [all].
  ignoreBackups: []

serviceMonitor:
  enabled: false
  interval: 30s
  labels: {}

# Further settings of `quorate serve`, such as { quota-bytes: 512MiB, client-connections: 12288 }.
# Give stop-timeout as a number of seconds, which extends the grace period of the pods.
settings: {}

# RollingUpdate restarts one pod at a time, even if another is down: check first that all are ready.
# With OnDelete, `helm upgrade` restarts no pod, and prints the commands that evict them.
# If Kubernetes refuses the change to OnDelete because of the field rollingUpdate, run
# `kubectl delete statefulset NAME --cascade=orphan`, and upgrade again. The pods keep running.
updateStrategy:
  type: RollingUpdate

# How long a terminating pod keeps serving, while the service stops sending it new connections.
# Set 0 for no delay.
shutdownDelaySeconds: 5

serviceAccount:
  create: false
  # The default is NAME if the account is created, and otherwise the namespace's default account.
  name: ""
  # Such as eks.amazonaws.com/role-arn, for S3 without stored keys.
  annotations: {}

# On OpenShift, which assigns the ids, runAsUser, runAsGroup and fsGroup are left out.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }

# These have the format of a pod's env, volumes and volumeMounts.
# A variable replaces one that `settings` sets, and the chart's QUORATE_ENDPOINTS or QUORATE_CACERT.
# For an S3 server with a private CA, mount the CA's certificate, and name it in AWS_CA_BUNDLE.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

podLabels: {}
podAnnotations: {}
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
# A constraint without a labelSelector applies to this release's pods. Set [] for none.
topologySpreadConstraints:
  - { maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway }
