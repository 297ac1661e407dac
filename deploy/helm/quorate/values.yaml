# The number of members: 3 tolerate one failure, 5 tolerate two, and 1 is for development.
# It cannot change after the installation.
replicaCount: 3

# The name of the service and of the pods. The default is RELEASE-quorate.
fullnameOverride: ""

image:
  repository: quorate
  # The default is the version of the chart.
  tag: ""
  pullPolicy: IfNotPresent
  # Names of secrets.
  pullSecrets: []

# These cannot change after the installation.
persistence:
  size: 8Gi
  # The default is the cluster's default class.
  storageClass: ""

# The quota for data is a quarter of the memory limit.
resources:
  requests: { cpu: 250m, memory: 512Mi }
  limits: { memory: 1Gi }

tls:
  # TLS for clients and between members. It cannot change after the installation.
  enabled: false
  # A secret with tls.crt, tls.key and ca.crt. The certificate must allow server and client
  # authentication, and name NAME.NAMESPACE.svc, *.NAME-nodes.NAMESPACE.svc and localhost.
  # Without one, the chart creates the secret NAME-tls for ten years, and keeps it in upgrades.
  # Tools that use `helm template`, such as Argo CD, would replace it each time: they need this.
  existingSecret: ""

auth:
  # Either of these enables authentication before the first client is served.
  # To change the password later, use `quorate user set root --password`.
  rootPassword: ""
  existingSecret: ""
  existingSecretPasswordKey: password

backup:
  # Either s3://bucket/prefix, or the name of a ReadWriteMany claim.
  to: ""
  existingClaim: ""
  # A secret whose keys become environment variables, such as AWS_ACCESS_KEY_ID.
  existingSecret: ""
  every: 6h
  keep: 28
  # An age recipient, which encrypts the backups.
  recipient: ""

serviceMonitor:
  enabled: false
  interval: 30s
  labels: {}

# Further settings of `quorate serve`, such as { quota-bytes: 512MiB, log-level: debug }.
settings: {}

podAnnotations: {}
nodeSelector: {}
tolerations: []
affinity: {}
