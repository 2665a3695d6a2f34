{{- if include "civilhub.isBundled" (dict "root" . "server" "postgresql") }}
{{- $container := include "civilhub.postgresql" . }}
{{- $scratch := list "/tmp" "/var/run/postgresql" }}
{{ include "civilhub.server" (dict "root" . "server" "postgresql" "port" 5432 "data" "/var/lib/postgresql" "scratch" $scratch "container" $container) }}
{{- end }}
{{- define "civilhub.postgresql" -}}
# Each pod of the hub opens up to 24 connections.
args: [-c, max_connections=400]
env:
  - {name: PGDATA, value: /var/lib/postgresql/pgdata}
  - {name: POSTGRES_USER, value: civilhub}
  {{- include "civilhub.env.password" (dict "root" . "name" "POSTGRES_PASSWORD" "server" "postgresql") | nindent 2 }}
{{- end }}
