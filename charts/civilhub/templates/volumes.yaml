{{- if not .Values.sandbox.enabled }}
{{- include "civilhub.pvc" (dict "root" . "name" "inbox" "component" "adapters" "values" .Values.adapters.inbox) }}
{{- include "civilhub.pvc" (dict "root" . "name" "lake" "component" "deliver" "values" .Values.deliver.lake) }}
{{- end }}
{{- define "civilhub.pvc" }}
{{- if and .values.enabled (not .values.existingClaim) }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  # Uninstalling the release must not delete data.
  {{- include "civilhub.metadata" (dict "root" .root "name" (include "civilhub.named" (dict "root" .root "suffix" .name)) "component" .component "annotations" (merge (dict "helm.sh/resource-policy" "keep") .values.annotations)) | nindent 2 }}
spec:
  accessModes: {{ toJson .values.accessModes }}
  {{- with .values.storageClassName }}
  storageClassName: {{ . | quote }}
  {{- end }}
  resources:
    requests: {storage: {{ .values.size }}}
{{- end }}
{{- end }}
