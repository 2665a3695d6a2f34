{{- if .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "civilhub.metadata" (dict "root" . "name" (include "civilhub.fullname" .) "labels" .Values.serviceMonitor.labels "annotations" .Values.serviceMonitor.annotations) | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "civilhub.selector" . | nindent 6 }}
      civilhub/metrics: "true"
  namespaceSelector:
    matchNames: [{{ .Release.Namespace | quote }}]
  podTargetLabels: [app.kubernetes.io/component]
  endpoints:
    - port: http
      path: /metrics
      interval: {{ .Values.serviceMonitor.intervalSeconds }}s
      scrapeTimeout: {{ min 10 .Values.serviceMonitor.intervalSeconds }}s
{{- end }}
{{- if .Values.prometheusRule.enabled }}
---
{{- $rules := .Files.Get "files/civilhub.rules.yaml" }}
{{- if .Values.serviceMonitor.enabled }}
{{- /* A sandbox or a second hub in the same Prometheus must not answer for this one. Only of our own monitor the labels are known. */}}
{{- $rules = regexReplaceAll `\b(civilhub|process)_\w+` $rules (printf `${0}{namespace=%q}` .Release.Namespace) | replace `"}{` `", ` }}
{{- $rules = regexReplaceAll `(?m)^( +)severity: .*$` $rules (printf "${0}\n${1}namespace: %q" .Release.Namespace) }}
{{- end }}
{{- with .Values.prometheusRule.runbookUrl }}
{{- $rules = $rules | replace "docs/alerts.md" . }}
{{- end }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "civilhub.metadata" (dict "root" . "name" (include "civilhub.fullname" .) "labels" .Values.prometheusRule.labels "annotations" .Values.prometheusRule.annotations) | nindent 2 }}
spec:
  {{- $rules | nindent 2 }}
{{- end }}
{{- if .Values.dashboard.enabled }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "civilhub.metadata" (dict "root" . "name" (include "civilhub.named" (dict "root" . "suffix" "dashboard")) "labels" .Values.dashboard.labels "annotations" .Values.dashboard.annotations) | nindent 2 }}
data:
  {{- toYaml (dict "civilhub.json" (.Files.Get "files/dashboard.json")) | nindent 2 }}
{{- end }}
