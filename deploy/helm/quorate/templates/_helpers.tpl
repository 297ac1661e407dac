{{/* A parent chart can give this chart an alias, and so run several clusters. */}}
{{- define "quorate.app" -}}
{{- .Chart.Name | lower | replace "_" "-" -}}
{{- end -}}

{{- define "quorate.name" -}}
{{- $app := include "quorate.app" . -}}
{{- $default := ternary .Release.Name (printf "%s-%s" .Release.Name $app) (contains $app .Release.Name) -}}
{{- .Values.fullnameOverride | default $default | trunc 52 | trimSuffix "-" -}}
{{- end -}}

{{- define "quorate.selector" -}}
app.kubernetes.io/name: {{ include "quorate.app" . }}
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

{{- define "quorate.serviceAccount" -}}
{{- .Values.serviceAccount.name | default (ternary (include "quorate.name" .) "" .Values.serviceAccount.create) -}}
{{- end -}}

{{/* A Kubernetes quantity, such as 256Mi or 100m, as a plain number. */}}
{{- define "quorate.quantity" -}}
{{- $unit := regexFind "[A-Za-z]*$" (toString .) -}}
{{- $factors := dict "" 1 "m" 1e-3 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 -}}
{{- mulf (trimSuffix $unit (toString .)) (get $factors $unit | default 1e15) -}}
{{- end -}}

{{/* Kubernetes refuses a request above its limit, so a low limit lowers the default request. */}}
{{- define "quorate.resources" -}}
{{- $resources := deepCopy (.Values.resources | default dict) -}}
{{- range $name, $default := dict "cpu" "250m" "memory" "512Mi" -}}
{{- $limit := get ($resources.limits | default dict) $name -}}
{{- $isDefault := eq (get ($resources.requests | default dict) $name | toString) $default -}}
{{- if and $limit $isDefault -}}
{{- if lt (include "quorate.quantity" $limit | float64) (include "quorate.quantity" $default | float64) -}}
{{- $_ := set $resources.requests $name $limit -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- toJson $resources -}}
{{- end -}}

{{/* Not empty if every client needs a certificate. */}}
{{- define "quorate.requiresCertificates" -}}
{{- $value := get (default dict .Values.settings) "client-cert-auth" -}}
{{- range .Values.extraEnv -}}
{{- if eq .name "QUORATE_CLIENT_CERT_AUTH" -}}
{{- $value = .value -}}
{{- end -}}
{{- end -}}
{{- if and .Values.tls.enabled (has (toString $value | lower) (list "true" "t" "yes" "y" "on" "1")) -}}
true
{{- end -}}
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
client-listen: "[::]:2379"
client-url: {{ $scheme }}://$(QUORATE_NAME).{{ $domain }}:2379
peer-listen: "[::]:2380"
metrics-listen: "[::]:2381"
data-dir: /data
{{- if .Values.tls.enabled }}
cert-file: /tls/tls.crt
key-file: /tls/tls.key
peer-cert-file: /tls/tls.crt
peer-key-file: /tls/tls.key
peer-trusted-ca-file: /tls/ca.crt
{{- end }}
{{- /* A node needs this to listen without TLS, even if it has a root password. */}}
{{- if or .Values.insecure (not .Values.tls.enabled) }}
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
{{- with .Values.restore }}
ignore-backups: {{ .ignoreBackups | join "," | default "none" | quote }}
{{- with .from }}
restore-from: {{ quote . }}
{{- end }}
{{- with .to }}
restore-to: {{ kindIs "string" . | ternary . (toJson .) | quote }}
{{- end }}
{{- if .existingSecret }}
restore-identity: {{ print "/identity/" .existingSecretIdentityKey | quote }}
{{- end }}
{{- end }}
{{- end -}}
