{{- if not (or .Values.sandbox.enabled .Values.suspend) }}
{{- /* Hooks run before all other resources: what this one needs, it brings, or you made it. */}}
{{- $name := include "civilhub.named" (dict "root" . "suffix" "migrate") }}
{{- $before := dict "helm.sh/hook" "pre-upgrade" "helm.sh/hook-weight" "-1" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
{{- if .Values.serviceAccount.create }}
# The account of the other pods may have another name from this upgrade on, or not be there yet.
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "civilhub.metadata" (dict "root" . "name" $name "component" "migrate" "annotations" (merge (dict) $before .Values.serviceAccount.annotations)) | nindent 2 }}
automountServiceAccountToken: false
---
{{- end }}
{{- if .Values.networkPolicy.enabled }}
# The policies of the old release, which still hold then, may not open the way to a database that has moved.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "civilhub.metadata" (dict "root" . "name" $name "component" "migrate" "annotations" $before) | nindent 2 }}
spec:
  podSelector:
    {{- include "civilhub.pods" (dict "root" . "component" "migrate") | nindent 4 }}
  policyTypes: [Egress]
  egress:
    {{- include "civilhub.toStore" .Values.networkPolicy | nindent 4 }}
    {{- with .Values.networkPolicy.extraEgress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
---
{{- end }}
# Before an upgrade: if the tables cannot be brought up to date, the upgrade ends here and no new pod starts.
apiVersion: batch/v1
kind: Job
metadata:
  {{- $hook := merge (dict "helm.sh/hook-weight" "0") $before }}
  {{- include "civilhub.metadata" (dict "root" . "name" $name "component" "migrate" "annotations" (merge $hook .Values.migration.annotations)) | nindent 2 }}
spec:
  backoffLimit: 3
  activeDeadlineSeconds: {{ .Values.migration.deadlineSeconds }}
  template:
    metadata:
      labels:
        {{- include "civilhub.podLabels" (dict "root" . "component" "migrate") | nindent 8 }}
      {{- with .Values.commonAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      restartPolicy: Never
      serviceAccountName: {{ ternary $name (include "civilhub.serviceAccount" .) .Values.serviceAccount.create | quote }}
      {{- include "civilhub.podSecurity" (dict "root" $) | nindent 6 }}
      {{- include "civilhub.placement" (dict "root" .) | nindent 6 }}
      containers:
        - name: migrate
          {{- include "civilhub.container" (dict "root" $) | nindent 10 }}
          args: [migrate]
          env:
            {{- include "civilhub.env.store" . | nindent 12 }}
          resources:
            requests: {cpu: 50m, memory: 64Mi}
            limits: {memory: 256Mi}
          volumeMounts:
            {{- include "civilhub.mounts.store" . | nindent 12 }}
      volumes:
        {{- include "civilhub.volumes.store" . | nindent 8 }}
{{- end }}
