{{- /* Refuses an open cluster, contradictory values, and changes that would lose data. */ -}}
{{- $name := include "quorate.name" . -}}

{{- if and .Values.tls.existingSecret (not .Values.tls.enabled) -}}
{{- fail "tls.existingSecret needs tls.enabled=true" -}}
{{- end -}}
{{- if and .Values.auth.rootPassword .Values.auth.existingSecret -}}
{{- fail "set either auth.rootPassword or auth.existingSecret" -}}
{{- end -}}
{{- $isProtected := or .Values.auth.rootPassword .Values.auth.existingSecret (include "quorate.requiresCertificates" .) -}}
{{- if not (or $isProtected .Values.insecure) -}}
{{- fail "every pod could read and change everything, even with TLS. To keep serving clients without credentials, set insecure=true. To protect the cluster, set auth.rootPassword or auth.existingSecret, or require client certificates with tls.enabled, settings.client-cert-auth and settings.trusted-ca-file. Both protections refuse clients without credentials at once" -}}
{{- end -}}
{{- with .Values.backup -}}
{{- if and .to .existingClaim -}}
{{- fail "set either backup.to or backup.existingClaim" -}}
{{- end -}}
{{- $isSecretForBackups := and .existingSecret (not $.Values.restore.from) -}}
{{- if and (or .recipient $isSecretForBackups) (not (or .to .existingClaim)) -}}
{{- fail "backups need backup.to or backup.existingClaim" -}}
{{- end -}}
{{- end -}}
{{- with .Values.restore -}}
{{- if and (or .to .existingSecret) (not .from) -}}
{{- fail "a restore needs restore.from" -}}
{{- end -}}
{{- end -}}
{{- if and .Values.serviceAccount.annotations (not .Values.serviceAccount.create) -}}
{{- fail "serviceAccount.annotations needs serviceAccount.create=true" -}}
{{- end -}}
{{- if and (eq .Values.updateStrategy.type "OnDelete") .Values.updateStrategy.rollingUpdate -}}
{{- fail "updateStrategy.rollingUpdate needs updateStrategy.type=RollingUpdate" -}}
{{- end -}}
{{- $managed := keys (include "quorate.settings" . | fromYaml) -}}
{{- $managed = concat $managed (list "name" "join" "peer-url" "initial-cluster-token" "root-password" "restore-from" "restore-to" "restore-identity") -}}
{{- range $flag, $_ := .Values.settings -}}
{{- if has $flag $managed -}}
{{- fail (printf "settings.%s cannot be set, because the chart's other values decide it" $flag) -}}
{{- end -}}
{{- end -}}
{{- range .Values.extraEnv -}}
{{- if and (hasPrefix "QUORATE_" .name) (has (trimPrefix "QUORATE_" .name | lower | replace "_" "-") $managed) -}}
{{- fail (printf "extraEnv cannot set %s, because the chart's other values decide it" .name) -}}
{{- end -}}
{{- end -}}

{{- /* The claims outlive `helm uninstall`, so this also checks a reinstallation. */ -}}
{{- $replicas := toString .Values.replicaCount -}}
{{- $tls := toString .Values.tls.enabled -}}
{{- $hasData := false -}}
{{- range (lookup "v1" "PersistentVolumeClaim" .Release.Namespace "").items -}}
{{- $was := .metadata.annotations | default dict -}}
{{- $isOfRelease := eq (dig "labels" "app.kubernetes.io/instance" "" .metadata) $.Release.Name -}}
{{- $isOurs := and $isOfRelease (eq (dig "labels" "app.kubernetes.io/name" "" .metadata) (include "quorate.app" $)) -}}
{{- if and $isOurs (hasKey $was "quorate/replicas") -}}
{{- $hasData = true -}}
{{- $claim := printf "The claim %s has this cluster's data" .metadata.name -}}
{{- if ne (get $was "quorate/name") $name -}}
{{- fail (printf "the name cannot change from %s to %s: the new pods would start empty. %s" (get $was "quorate/name") $name $claim) -}}
{{- end -}}
{{- if ne (get $was "quorate/replicas") $replicas -}}
{{- fail (printf "replicaCount cannot change from %s to %s: fewer pods can lose the quorum, and more would not become members. %s. Install another release, and copy the data with quorate import etcd" (get $was "quorate/replicas") $replicas $claim) -}}
{{- end -}}
{{- if ne (get $was "quorate/tls") $tls -}}
{{- fail (printf "tls.enabled cannot change to %s: the members could not reach each other. %s. Install another release, and copy the data with quorate import etcd" $tls $claim) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- range (lookup "v1" "Secret" .Release.Namespace (print $name "-root")).data -}}
{{- if and $hasData $.Values.auth.rootPassword (ne (b64dec .) $.Values.auth.rootPassword) -}}
{{- $kubectl := print "kubectl --namespace " $.Release.Namespace -}}
{{- fail (printf "auth.rootPassword differs from the password in the volumes, which is in the secret %s-root. To change it:\n1. Run the pods with the old password.\n2. %s exec -it %s-0 -- quorate --user root user set root --password\n3. %s delete secret %s-root\n4. Run helm upgrade with the new password" $name $kubectl $name $kubectl $name) -}}
{{- end -}}
{{- end -}}

{{- range (dig "spec" "volumeClaimTemplates" list (lookup "apps/v1" "StatefulSet" .Release.Namespace $name)) -}}
{{- $size := dig "metadata" "annotations" "quorate/size" "" . -}}
{{- $class := hasKey .spec "storageClassName" | ternary (.spec.storageClassName | default "-") "" -}}
{{- if or (ne $size $.Values.persistence.size) (ne $class $.Values.persistence.storageClass) -}}
{{- fail (printf "persistence cannot change from size %q and storageClass %q: that would replace the volumes. To enlarge them, edit their claims" $size $class) -}}
{{- end -}}
{{- end -}}
