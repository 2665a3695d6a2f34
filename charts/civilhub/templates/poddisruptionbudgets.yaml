{{- if and .Values.podDisruptionBudget.enabled (not .Values.sandbox.enabled) }}
{{- range $role := concat (list "adapters" "router" "supervision" "deliver" "api") (ternary (list "exchange") list .Values.exchange.enabled) }}
{{- if gt (include "civilhub.fewest" (dict "root" $ "role" $role) | int) 1 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "civilhub.metadata" (dict "root" $ "name" (include "civilhub.named" (dict "root" $ "suffix" $role)) "component" $role) | nindent 2 }}
spec:
  maxUnavailable: {{ $.Values.podDisruptionBudget.maxUnavailable }}
  # A pod that is not ready for want of its database must not keep a node from being emptied.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    {{- include "civilhub.pods" (dict "root" $ "component" $role) | nindent 4 }}
{{- end }}
{{- end }}
{{- end }}
