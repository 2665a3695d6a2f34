{{- $hasDatabase := include "civilhub.isBundled" (dict "root" . "server" "postgresql") }}
{{- $hasBroker := include "civilhub.isBundled" (dict "root" . "server" "rabbitmq") }}
{{- if or $hasDatabase $hasBroker }}
{{- $name := include "civilhub.generatedSecret" . }}
{{- $new := dict }}
{{- if $hasDatabase }}
{{- $keys := "" }}
{{- $cipher := ternary "sm4" "aes" (regexMatch `(?m)^\s*(keys\.)?suite\s*=\s*["']sm4["']` (include "civilhub.configText" .)) }}
{{- range list "hmac" $cipher "ledger" }}
{{- $keys = printf "%s%s = %q\n" $keys . (randBytes 32 | sha256sum | trunc (ternary 32 64 (eq . "sm4"))) }}
{{- end }}
{{- $_ := set $new "keys.toml" (printf "%sids = 2\n" $keys | b64enc) }}
{{- $_ := set $new "postgresql-password" (randAlphaNum 32 | b64enc) }}
{{- $_ := set $new "hotline-secret" (randAlphaNum 48 | b64enc) }}
{{- end }}
{{- if $hasBroker }}
{{- $_ := set $new "rabbitmq-password" (randAlphaNum 32 | b64enc) }}
{{- end }}
# An existing value is never replaced, because the volumes would be unreadable with a new one.
apiVersion: v1
kind: Secret
metadata:
  {{- include "civilhub.metadata" (dict "root" . "name" $name "annotations" (dict "helm.sh/resource-policy" "keep")) | nindent 2 }}
data:
  {{- merge (dict) ((lookup "v1" "Secret" .Release.Namespace $name).data | default dict) $new | toYaml | nindent 2 }}
{{- end }}
