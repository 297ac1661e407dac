{{- $name := include "quorate.name" . -}}
{{- if and .Values.tls.enabled (not .Values.tls.existingSecret) }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "quorate.tlsSecret" . }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
  # Clients trust this CA, and a reinstallation finds the old volumes.
  annotations: { helm.sh/resource-policy: keep }
type: kubernetes.io/tls
# `helm template` generates another CA each time. Kubernetes refuses to apply that.
immutable: true
data:
{{- with (lookup "v1" "Secret" .Release.Namespace (include "quorate.tlsSecret" .)).data }}
  {{- toYaml . | nindent 2 }}
{{- else }}
  {{- $hosts := list "localhost" $name }}
  {{- /* Clients reject a wildcard that is followed by only one label. */}}
  {{- range until (int .Values.replicaCount) }}
  {{- $hosts = append $hosts (printf "%s-%d.%s-nodes" $name . $name) }}
  {{- end }}
  {{- range list $name (printf "*.%s-nodes" $name) }}
  {{- $service := printf "%s.%s" . $.Release.Namespace }}
  {{- $hosts = concat $hosts (list $service (print $service ".svc") (print $service ".svc.cluster.local")) }}
  {{- end }}
  {{- /* The CA's key is not stored, so nobody can issue another certificate. */}}
  {{- $ca := genCA (print $name " CA") 3650 }}
  {{- $certificate := genSignedCert "" (list "127.0.0.1" "::1") $hosts 3650 $ca }}
  ca.crt: {{ b64enc $ca.Cert }}
  tls.crt: {{ b64enc $certificate.Cert }}
  tls.key: {{ b64enc $certificate.Key }}
{{- end }}
{{- end }}
{{- with .Values.auth.rootPassword }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-root
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "quorate.labels" $ | nindent 4 }}
  # The volumes keep this password, so checks.yaml compares it at a reinstallation too.
  annotations: { helm.sh/resource-policy: keep }
data:
  {{ quote $.Values.auth.existingSecretPasswordKey }}: {{ b64enc . | quote }}
{{- end }}
