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
  resources:
    {{- toYaml $broker.resources | nindent 4 }}
  persistence:
    storage: {{ $broker.storage.size }}
    {{- with $broker.storage.className }}
    storageClassName: {{ . | quote }}
    {{- end }}
  rabbitmq:
    # Partitions of `records` are a consistent-hash exchange.
    additionalPlugins: [rabbitmq_consistent_hash_exchange]
    {{- with $broker.additionalConfig }}
    additionalConfig: |
      {{- . | nindent 6 }}
    {{- end }}
  affinity:
    podAntiAffinity:
      preferredDuringSchedulingIgnoredDuringExecution:
        - weight: 100
          podAffinityTerm:
            topologyKey: kubernetes.io/hostname
            labelSelector:
              matchLabels: {app.kubernetes.io/name: {{ include "civilhub.broker" . }}}
{{- end }}
