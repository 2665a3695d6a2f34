{{/* Values in the form that the other templates use. `helm upgrade --reuse-values` omits keys that a release lacked. */}}

{{/* "true" if the chart runs this server ("postgresql" or "rabbitmq") itself. Arguments: root, server. */}}
{{- define "civilhub.isBundled" -}}
{{- if and (index .root.Values .server | default dict).enabled (not .root.Values.sandbox.enabled) }}true{{ end -}}
{{- end -}}

{{/* "true" for the quick start: the bundled database, and no source systems of the user's own. */}}
{{- define "civilhub.isQuickStart" -}}
{{- if not .Values.systems }}{{ include "civilhub.isBundled" (dict "root" . "server" "postgresql") }}{{ end -}}
{{- end -}}

{{- define "civilhub.generatedSecret" -}}
{{- include "civilhub.named" (dict "root" . "suffix" "generated") -}}
{{- end -}}

{{/* The source systems as a JSON list. */}}
{{- define "civilhub.systems" -}}
{{- if include "civilhub.isQuickStart" . -}}
{{- $credentials := dict "existingSecret" (include "civilhub.generatedSecret" .) "env" (dict "HOTLINE_SECRET" "hotline-secret") -}}
{{- toJson (list (dict "slug" "hotline" "push" true "credentials" $credentials)) -}}
{{- else -}}
{{- toJson .Values.systems -}}
{{- end -}}
{{- end -}}

{{/* The partners as a JSON list, whether the values give a list or a map. */}}
{{- define "civilhub.partners" -}}
{{- if kindIs "map" .Values.partners -}}
{{- $all := list -}}
{{- range $slug, $entry := .Values.partners -}}{{- $all = append $all (merge (dict "slug" $slug) $entry) -}}{{- end -}}
{{- toJson $all -}}
{{- else -}}
{{- toJson (.Values.partners | default list) -}}
{{- end -}}
{{- end -}}

{{/* Where the partner files are: "values" or "image". The quick start uses the examples of the image. */}}
{{- define "civilhub.partnerFiles" -}}
{{- if and (include "civilhub.isQuickStart" .) (not .Values.partners) }}image{{ else }}{{ .Values.partnerFiles }}{{ end -}}
{{- end -}}

{{/* The user's own files as JSON, by kind. An OVERLAY file makes a folder of schemas or rules add to the built-in ones. */}}
{{- define "civilhub.ownFiles" -}}
{{- $all := dict -}}
{{- range $kind, $files := .Values.files -}}
{{- if $files -}}
{{- $_ := set $all $kind (merge (ternary (dict "OVERLAY" "") (dict) (has $kind (list "schemas" "rules"))) $files) -}}
{{- end -}}
{{- end -}}
{{- toJson $all -}}
{{- end -}}

{{/* The list `key` of all pods, followed by that of `role`, as YAML. It is empty if both are. Arguments: root, role, key. */}}
{{- define "civilhub.joined" -}}
{{- $own := index (index .root.Values .role | default dict) .key -}}
{{- with concat (index .root.Values .key | default list) ($own | default list) }}{{ toYaml . }}{{ end -}}
{{- end -}}

{{/* The map `defaults` with the fields of `key` of all pods, then of `role`, as YAML. Arguments: root, role, key, defaults. */}}
{{- define "civilhub.overridden" -}}
{{- $result := .defaults -}}
{{- range $values := list .root.Values (index .root.Values (.role | default "") | default dict) -}}
{{- range $field, $value := index $values $.key -}}{{- $_ := set $result $field $value -}}{{- end -}}
{{- end -}}
{{- toYaml $result -}}
{{- end -}}
