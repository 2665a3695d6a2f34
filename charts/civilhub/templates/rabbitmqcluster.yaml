{{- if and (eq .Values.rabbitmq.mode "operator") (not .Values.sandbox.enabled) }}
{{- $broker := .Values.rabbitmq.operator }}
apiVersion: rabbitmq.com/v1beta1
kind: RabbitmqCluster
metadata:
  {{- $keep := ternary (dict "helm.sh/resource-policy" "keep") dict $broker.keep }}
  {{- include "civilhub.metadata" (dict "root" . "name" (include "civilhub.broker" .) "component" "rabbitmq" "annotations" (merge $keep $broker.annotations)) | nindent 2 }}
spec:
  replicas: {{ $broker.replicas }}
  {{- with $broker.image }}
  image: {{ . }}
  {{- end }}
  {{- with $broker.pullSecrets }}
  imagePullSecrets:
    {{- range . }}
    - name: {{ . | quote }}
    {{- end }}
  {{- end }}
  resources:
    {{- toYaml $broker.resources | nindent 4 }}
  persistence:
    storage: {{ $broker.storage.size }}
    {{- with $broker.storage.className }}
    storageClassName: {{ . | quote }}
    {{- end }}
  rabbitmq:
    # A broker that served version 0.2 has a consistent-hash exchange until the upgraded hub removes it.
    additionalPlugins: [rabbitmq_consistent_hash_exchange]
    {{- with $broker.additionalConfig }}
    additionalConfig: |
      {{- . | nindent 6 }}
    {{- end }}
  {{- $placement := include "civilhub.placement" (dict "root" . "own" $broker) | fromYaml }}
  {{- with $placement.tolerations }}
  tolerations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- /* Whatever else is asked for, the nodes of the broker keep apart where they can. */}}
  {{- $preferred := "preferredDuringSchedulingIgnoredDuringExecution" }}
  {{- $nodes := dict "matchLabels" (dict "app.kubernetes.io/name" (include "civilhub.broker" .)) }}
  {{- $apart := dict "weight" 100 "podAffinityTerm" (dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $nodes) }}
  {{- $terms := append (dig "affinity" "podAntiAffinity" $preferred list $placement) $apart }}
  affinity:
    {{- merge (dict "podAntiAffinity" (dict $preferred $terms)) ($placement.affinity | default dict) | toYaml | nindent 4 }}
  {{- with pick $placement "nodeSelector" "priorityClassName" }}
  # The operator has no fields of its own for these, and takes no pod without a list of containers.
  override:
    statefulSet:
      spec:
        template:
          spec:
            containers: []
            {{- toYaml . | nindent 12 }}
  {{- end }}
{{- end }}
