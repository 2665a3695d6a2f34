{{- include "civilhub.validate" . -}}
{{- if not .Values.sandbox.enabled }}
{{- if not .Values.configuration.existingConfigMap }}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "civilhub.metadata" (dict "root" . "name" (include "civilhub.configMap" .)) | nindent 2 }}
data:
  {{- toYaml (dict "civilhub.toml" (include "civilhub.configText" .)) | nindent 2 }}
---
{{- end }}
# One whole file per partner; there without partners too, so that a hub never takes the examples of the image.
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "civilhub.metadata" (dict "root" . "name" (include "civilhub.named" (dict "root" . "suffix" "partners"))) | nindent 2 }}
data:
  {{- $files := dict }}
  {{- range include "civilhub.partners" . | fromJsonArray }}
  {{- if .file }}
  {{- $_ := set $files (printf "%s.toml" .slug) .file }}
  {{- end }}
  {{- end }}
  {{- toYaml $files | nindent 2 }}
{{- range $kind, $files := include "civilhub.ownFiles" . | fromJson }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "civilhub.metadata" (dict "root" $ "name" (include "civilhub.named" (dict "root" $ "suffix" $kind))) | nindent 2 }}
data:
  {{- range $path, $text := $files }}
  {{ replace "/" "." $path | quote }}: {{ toJson $text }}
  {{- end }}
{{- end }}
{{- range .Values.systems }}
{{- if (.adapter | default dict).files }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "civilhub.metadata" (dict "root" $ "name" (include "civilhub.named" (dict "root" $ "suffix" (printf "adapter-%s" .slug)))) | nindent 2 }}
data:
  {{- toYaml .adapter.files | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}
