{{- $name := include "quorate.name" . -}}
{{- $settings := include "quorate.settings" . | fromYaml -}}
{{- /* Names that end with .svc or .local are always allowed. */ -}}
{{- $pod := printf "$(QUORATE_NAME).%s-nodes" $name -}}
{{- $hosts := list (print $name "." .Release.Namespace) $pod (print $pod "." .Release.Namespace) -}}
{{- $_ := set $settings "allow-host" (append $hosts (get .Values.settings "allow-host") | compact | join ",") -}}
{{- $variables := dict -}}
{{- range $flag, $value := merge $settings .Values.settings -}}
{{- /* JSON prints a large number without an exponent. */ -}}
{{- $text := kindIs "string" $value | ternary $value (toJson $value) -}}
{{- $_ := set $variables (print "QUORATE_" ($flag | upper | replace "-" "_")) $text -}}
{{- end -}}
{{- /* For the command line in `kubectl exec`. */ -}}
{{- $_ := set $variables "QUORATE_ENDPOINTS" (print (include "quorate.scheme" .) "://localhost:2379") -}}
{{- if .Values.tls.enabled -}}
{{- $_ := set $variables "QUORATE_CACERT" "/tls/ca.crt" -}}
{{- end -}}
{{- /* A server-side apply refuses a variable that is listed twice. */ -}}
{{- range .Values.extraEnv -}}
{{- $_ := unset $variables .name -}}
{{- end -}}
{{- $security := .Values.podSecurityContext | default dict -}}
{{- if .Capabilities.APIVersions.Has "security.openshift.io/v1" -}}
{{- $security = omit $security "runAsUser" "runAsGroup" "fsGroup" -}}
{{- end -}}
{{- $strategy := deepCopy .Values.updateStrategy -}}
{{- /* Without a partition, a pod that is deleted during an update can return with old values. */ -}}
{{- if ne $strategy.type "OnDelete" -}}
{{- $strategy = merge $strategy (dict "rollingUpdate" (dict "partition" 0)) -}}
{{- end -}}
{{- $image := printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) -}}
{{- with .Values.image.digest -}}
{{- $image = print $.Values.image.repository "@" . -}}
{{- end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicaCount }}
  serviceName: {{ $name }}-nodes
  # A node is not ready without a quorum, so the pods must start in parallel.
  podManagementPolicy: Parallel
  updateStrategy: {{ toJson $strategy }}
  selector:
    matchLabels: {{- include "quorate.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- merge (include "quorate.labels" . | fromYaml) .Values.podLabels | toYaml | nindent 8 }}
      annotations: {{ toJson .Values.podAnnotations }}
    spec:
      # Kubernetes would add service variables that look like settings.
      enableServiceLinks: false
      {{- with include "quorate.serviceAccount" . }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      automountServiceAccountToken: false
      {{- $stopSeconds := get (default dict .Values.settings) "stop-timeout" | default 9 }}
      terminationGracePeriodSeconds: {{ add 6 $stopSeconds .Values.shutdownDelaySeconds }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      tolerations: {{ toJson .Values.tolerations }}
      affinity: {{ toJson .Values.affinity }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ quote . }}
        {{- end }}
      {{- end }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints:
        {{- range . }}
        {{- $selector := .labelSelector | default (dict "matchLabels" (include "quorate.selector" $ | fromYaml)) }}
        - {{ set (deepCopy .) "labelSelector" $selector | toJson }}
        {{- end }}
      {{- end }}
      securityContext: {{ toJson $security }}
      containers:
        - name: quorate
          image: {{ quote $image }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [serve]
          {{- with int .Values.shutdownDelaySeconds }}
          lifecycle:
            preStop:
              exec: { command: [sleep, {{ quote . }}] }
          {{- end }}
          {{- with .Values.backup.existingSecret }}
          envFrom:
            - secretRef: { name: {{ quote . }} }
          {{- end }}
          env:
            - name: QUORATE_NAME
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            {{- range $variable, $value := $variables }}
            - name: {{ $variable }}
              value: {{ quote $value }}
            {{- end }}
            {{- with .Values.auth }}
            {{- if or .rootPassword .existingSecret }}
            - name: QUORATE_ROOT_PASSWORD
              valueFrom:
                secretKeyRef:
                  name: {{ .existingSecret | default (print $name "-root") | quote }}
                  key: {{ quote .existingSecretPasswordKey }}
            {{- end }}
            {{- end }}
            {{- range .Values.extraEnv }}
            - {{ toJson . }}
            {{- end }}
          ports:
            - { name: client, containerPort: 2379 }
            - { name: peer, containerPort: 2380 }
            - { name: metrics, containerPort: 2381 }
          # Allow up to five minutes for a node to load its data.
          startupProbe:
            httpGet: { path: /livez, port: metrics }
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 150
          readinessProbe:
            httpGet: { path: /readyz, port: metrics }
            periodSeconds: 5
            timeoutSeconds: 5
          # Restarting a busy node would only add to its load, so tolerate slow responses.
          livenessProbe:
            httpGet: { path: /livez, port: metrics }
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 6
          resources: {{ include "quorate.resources" . }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: tmp, mountPath: /tmp }
            {{- if .Values.tls.enabled }}
            - { name: tls, mountPath: /tls, readOnly: true }
            {{- end }}
            {{- if .Values.backup.existingClaim }}
            - { name: backups, mountPath: /backups }
            {{- end }}
            {{- if .Values.restore.existingSecret }}
            - { name: identity, mountPath: /identity, readOnly: true }
            {{- end }}
            {{- range .Values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        - { name: tmp, emptyDir: {} }
        {{- if .Values.tls.enabled }}
        - name: tls
          secret: { secretName: {{ include "quorate.tlsSecret" . | quote }} }
        {{- end }}
        {{- with .Values.backup.existingClaim }}
        - name: backups
          persistentVolumeClaim: { claimName: {{ quote . }} }
        {{- end }}
        {{- with .Values.restore.existingSecret }}
        # Optional, so that the secret can be deleted after the restore.
        - name: identity
          secret: { secretName: {{ quote . }}, optional: true }
        {{- end }}
        {{- range .Values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
  volumeClaimTemplates:
    # The API server adds the type if it is missing, which Argo CD can report as a difference.
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        # checks.yaml compares these with the values. Kubernetes also refuses to change them,
        # which protects a release that is deployed with `helm template`.
        annotations:
          quorate/name: {{ quote $name }}
          quorate/replicas: {{ quote .Values.replicaCount }}
          quorate/tls: {{ quote .Values.tls.enabled }}
          quorate/size: {{ quote .Values.persistence.size }}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ eq . "-" | ternary "" . | quote }}
        {{- end }}
        resources:
          requests: { storage: {{ .Values.persistence.size }} }
