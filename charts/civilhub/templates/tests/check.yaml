{{- if not .Values.sandbox.enabled }}
# `helm test`: the mounted configuration is whole, everything it names answers, and the store has tables of this program.
apiVersion: v1
kind: Pod
metadata:
  {{- $hook := dict "helm.sh/hook" "test" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
  {{- include "civilhub.metadata" (dict "root" . "name" (include "civilhub.named" (dict "root" . "suffix" "test")) "component" "test" "labels" (omit (include "civilhub.podLabels" (dict "root" . "component" "test") | fromYaml) "app.kubernetes.io/component") "annotations" $hook) | nindent 2 }}
spec:
  restartPolicy: Never
  serviceAccountName: {{ include "civilhub.serviceAccount" . | quote }}
  {{- include "civilhub.podSecurity" (dict "root" $) | nindent 2 }}
  {{- if and (include "civilhub.testsLake" .) (eq (include "civilhub.lakeAlone" .) "true") }}
  # Only the node of the deliver pod can mount the lake.
  {{- $beside := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (include "civilhub.pods" (dict "root" . "component" "deliver") | fromYaml) }}
  {{- $placement := include "civilhub.placement" (dict "root" . "own" .Values.deliver) | fromYaml }}
  {{- set $placement "affinity" (dict "podAffinity" (dict "requiredDuringSchedulingIgnoredDuringExecution" (list $beside))) | toYaml | nindent 2 }}
  {{- else }}
  {{- include "civilhub.placement" (dict "root" .) | nindent 2 }}
  {{- end }}
  {{- $role := dict "root" . "role" "test" }}
  initContainers:
    {{- range $name, $args := dict "configuration" (list "check") "environment" (list "doctor") "store" (list "dead" "list") }}
    - name: {{ $name }}
      {{- include "civilhub.container" (dict "root" $) | nindent 6 }}
      args: {{ toJson $args }}
      env:
        {{- include "civilhub.env" $role | nindent 8 }}
      {{- include "civilhub.envFrom" $role | nindent 6 }}
      resources:
        requests: {cpu: 50m, memory: 64Mi}
        limits: {memory: 256Mi}
      volumeMounts:
        {{- include "civilhub.mounts" $role | nindent 8 }}
    {{- end }}
  containers:
    - name: version
      {{- include "civilhub.container" (dict "root" $) | nindent 6 }}
      args: [--version]
      resources:
        requests: {cpu: 50m, memory: 64Mi}
        limits: {memory: 256Mi}
  volumes:
    {{- include "civilhub.volumes" $role | nindent 4 }}
{{- end }}
