{{- $route := .Values.httpRoute | default dict }}
{{- if $route.enabled }}
{{- $console := $route.console | default dict }}
{{- if $route.host }}
# The same paths as on the Ingress, by the Gateway API.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  {{- include "civilhub.metadata" (dict "root" . "name" (include "civilhub.fullname" .) "component" "api" "annotations" $route.annotations) | nindent 2 }}
spec:
  parentRefs:
    {{- toYaml $route.parentRefs | nindent 4 }}
  hostnames: [{{ $route.host | quote }}]
  rules:
    {{- range $service := list "intake" "api" }}
    {{- /* Versions 1.0 and 1.1 of the Gateway API take eight matches in a rule. */}}
    {{- range chunk 8 (index $.Values.ingress (printf "%sPaths" $service)) }}
    {{- include "civilhub.routeRule" (dict "root" $ "service" $service "paths" .) | nindent 4 }}
    {{- end }}
    {{- end }}
{{- end }}
{{- if $console.host }}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  {{- include "civilhub.metadata" (dict "root" . "name" (include "civilhub.service" (dict "root" . "suffix" "console")) "component" "api" "annotations" $route.annotations) | nindent 2 }}
spec:
  parentRefs:
    {{- toYaml ($console.parentRefs | default $route.parentRefs) | nindent 4 }}
  hostnames: [{{ $console.host | quote }}]
  rules:
    {{- include "civilhub.routeRule" (dict "root" . "service" "api" "paths" (list "/console")) | nindent 4 }}
{{- end }}
{{- end }}
{{- define "civilhub.routeRule" -}}
- matches:
    {{- range .paths }}
    - path: {type: PathPrefix, value: {{ . }}}
    {{- end }}
  {{- if and (eq .service "intake") .root.Values.httpRoute.removeRequestId }}
  filters:
    - {type: RequestHeaderModifier, requestHeaderModifier: {remove: [X-Request-Id]}}
  {{- end }}
  {{- with .root.Values.httpRoute.timeout }}
  timeouts: {request: {{ . }}}
  {{- end }}
  backendRefs:
    - name: {{ include "civilhub.service" (dict "root" .root "suffix" .service) }}
      port: {{ ternary .root.Values.api.service.port 80 (eq .service "api") }}
{{- end }}
