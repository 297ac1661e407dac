{{- $name := include "quorate.name" . -}}
{{- if and .Values.tls.enabled (not .Values.tls.existingSecret) }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "quorate.tlsSecret" . }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
type: kubernetes.io/tls
data:
{{- with (lookup "v1" "Secret" .Release.Namespace (include "quorate.tlsSecret" .)).data }}
  {{- toYaml . | nindent 2 }}
{{- else }}
  {{- $hosts := list "localhost" }}
  {{- range list $name (printf "*.%s-nodes" $name) }}
  {{- $service := printf "%s.%s" . $.Release.Namespace }}
  {{- $hosts = concat $hosts (list . $service (print $service ".svc") (print $service ".svc.cluster.local")) }}
  {{- end }}
  {{- /* The CA's key is not stored, so nobody can issue another certificate. */}}
  {{- $ca := genCA (print $name " CA") 3650 }}
  {{- $certificate := genSignedCert "" (list "127.0.0.1") $hosts 3650 $ca }}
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
  labels: {{- include "quorate.labels" $ | nindent 4 }}
data:
  {{ quote $.Values.auth.existingSecretPasswordKey }}: {{ b64enc . | quote }}
{{- end }}
