{{- if and (gt (int (.Values.supervision).replicas) 0) (not .Values.sandbox.enabled) }}
{{ include "civilhub.deployment" (dict "root" . "role" "supervision") }}
{{- end }}
