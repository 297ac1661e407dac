{{- define "quorate.name" -}}
{{- $default := ternary .Release.Name (printf "%s-quorate" .Release.Name) (contains "quorate" .Release.Name) -}}
{{- .Values.fullnameOverride | default $default | trunc 52 | trimSuffix "-" -}}
{{- end -}}

{{- define "quorate.selector" -}}
app.kubernetes.io/name: quorate
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "quorate.labels" -}}
{{ include "quorate.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end -}}

{{- define "quorate.scheme" -}}
{{ ternary "https" "http" .Values.tls.enabled }}
{{- end -}}

{{/* The DNS domain of the pods. */}}
{{- define "quorate.domain" -}}
{{ include "quorate.name" . }}-nodes.{{ .Release.Namespace }}.svc
{{- end -}}

{{- define "quorate.tlsSecret" -}}
{{ .Values.tls.existingSecret | default (printf "%s-tls" (include "quorate.name" .)) }}
{{- end -}}

{{/* The settings of a node as YAML, by flag. Kubernetes expands $(QUORATE_NAME). */}}
{{- define "quorate.settings" -}}
{{- $name := include "quorate.name" . -}}
{{- $scheme := include "quorate.scheme" . -}}
{{- $domain := include "quorate.domain" . -}}
{{- $members := list -}}
{{- range until (int .Values.replicaCount) -}}
{{- $members = append $members (printf "%s-%d=%s://%s-%d.%s:2380" $name . $scheme $name . $domain) -}}
{{- end -}}
initial-cluster: {{ join "," $members }}
client-listen: 0.0.0.0:2379
client-url: {{ $scheme }}://$(QUORATE_NAME).{{ $domain }}:2379
peer-listen: 0.0.0.0:2380
metrics-listen: 0.0.0.0:2381
data-dir: /data
{{- if .Values.tls.enabled }}
cert-file: /tls/tls.crt
key-file: /tls/tls.key
peer-cert-file: /tls/tls.crt
peer-key-file: /tls/tls.key
peer-trusted-ca-file: /tls/ca.crt
{{- else }}
insecure: "true"
{{- end }}
{{- with .Values.backup }}
{{- if or .to .existingClaim }}
backup-to: {{ .to | default "/backups" | quote }}
backup-every: {{ .every | quote }}
backup-keep: {{ .keep | quote }}
{{- with .recipient }}
backup-recipient: {{ quote . }}
{{- end }}
{{- end }}
{{- end }}
{{- end -}}
