{{/*
`helm upgrade --reuse-values` replaces this chart's defaults with those of the installed version.
This adds the defaults that older versions lack. A template cannot read them from values.yaml.
*/}}
{{- define "quorate.addMissingValues" -}}
{{- range $key, $value := include "quorate.newerDefaults" . | fromYaml -}}
{{- if not (hasKey $.Values $key) -}}
{{- $_ := set $.Values $key $value -}}
{{- else if kindIs "map" $value -}}
{{- $_ := merge (get $.Values $key) $value -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- define "quorate.newerDefaults" -}}
shutdownDelaySeconds: 5
topologySpreadConstraints:
  - { maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway }
updateStrategy: { type: RollingUpdate }
restore: { existingSecretIdentityKey: identity }
serviceAccount: { create: false }
podLabels: {}
extraEnv: []
{{- /* Only 0.3.0 lacks these keys. Users of later versions may have removed the context. */}}
{{- if not (and (hasKey .Values "podLabels") (hasKey .Values "extraEnv")) }}
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
{{- end }}
{{- end -}}
