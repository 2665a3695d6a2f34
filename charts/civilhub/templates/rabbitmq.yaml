{{- if include "civilhub.isBundled" (dict "root" . "server" "rabbitmq") }}
{{- $container := include "civilhub.rabbitmq" . }}
{{- /* The Erlang cookie stays off the volume, because `fsGroup` would make it readable by the group, which Erlang rejects. */}}
{{- $scratch := list "/tmp" "/var/lib/rabbitmq" "/var/log/rabbitmq" }}
{{- $config := "/etc/rabbitmq/conf.d/50-civilhub.conf" }}
{{ include "civilhub.server" (dict "root" . "server" "rabbitmq" "port" 5672 "data" "/var/lib/rabbitmq/mnesia" "scratch" $scratch "container" $container "config" $config) }}
{{- end }}
{{- define "civilhub.rabbitmq" -}}
env:
  - {name: RABBITMQ_DEFAULT_USER, value: civilhub}
  {{- include "civilhub.env.password" (dict "root" . "name" "RABBITMQ_DEFAULT_PASS" "server" "rabbitmq") | nindent 2 }}
{{- end }}
