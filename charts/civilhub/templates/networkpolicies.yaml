{{- if .Values.networkPolicy.enabled }}
{{- $policy := .Values.networkPolicy }}
# Nothing comes in and nothing goes out, unless a policy below says so.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "civilhub.metadata" (dict "root" . "name" (include "civilhub.named" (dict "root" . "suffix" "deny"))) | nindent 2 }}
spec:
  podSelector:
    {{- include "civilhub.pods" (dict "root" .) | nindent 4 }}
  policyTypes: [Ingress, Egress]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "civilhub.metadata" (dict "root" . "name" (include "civilhub.named" (dict "root" . "suffix" "http"))) | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "civilhub.selector" . | nindent 6 }}
      civilhub/metrics: "true"
  policyTypes: [Ingress]
  ingress:
    {{- with $policy.monitoring }}
    - from:
        {{- toYaml . | nindent 8 }}
      ports: [{port: http, protocol: TCP}]
    {{- end }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "civilhub.metadata" (dict "root" . "name" (include "civilhub.named" (dict "root" . "suffix" "ingress"))) | nindent 2 }}
spec:
  podSelector:
    {{- include "civilhub.pods" (dict "root" . "components" (ternary (list "sandbox") (list "adapters" "api") .Values.sandbox.enabled)) | nindent 4 }}
  policyTypes: [Ingress]
  ingress:
    {{- with $policy.ingressController }}
    - from:
        {{- toYaml . | nindent 8 }}
      ports: [{port: http, protocol: TCP}]
    {{- end }}
{{- if not .Values.sandbox.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "civilhub.metadata" (dict "root" . "name" (include "civilhub.named" (dict "root" . "suffix" "backends"))) | nindent 2 }}
spec:
  podSelector:
    {{- include "civilhub.pods" (dict "root" .) | nindent 4 }}
  policyTypes: [Egress]
  egress:
    {{- include "civilhub.toStore" $policy | nindent 4 }}
    {{- if eq .Values.rabbitmq.mode "operator" }}
    - to:
        - podSelector:
            matchLabels: {app.kubernetes.io/name: {{ include "civilhub.broker" . }}}
      ports: [{port: 5672, protocol: TCP}]
    {{- else }}
    - to:
        {{- toYaml $policy.bus.to | nindent 8 }}
      ports: [{port: {{ $policy.bus.port }}, protocol: TCP}]
    {{- end }}
    {{- with $policy.traces.to }}
    - to:
        {{- toYaml . | nindent 8 }}
      ports: [{port: {{ $policy.traces.port }}, protocol: TCP}]
    {{- end }}
    {{- with $policy.extraEgress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- if eq .Values.rabbitmq.mode "operator" }}
---
# The broker's pods have the operator's labels: closed to all but the hub, one another, the operator and Prometheus.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "civilhub.metadata" (dict "root" . "name" (include "civilhub.broker" .) "component" "rabbitmq") | nindent 2 }}
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: {{ include "civilhub.broker" . }}}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            {{- include "civilhub.pods" (dict "root" .) | nindent 12 }}
      ports: [{port: 5672, protocol: TCP}]
    - from:
        - podSelector:
            matchLabels: {app.kubernetes.io/name: {{ include "civilhub.broker" . }}}
      ports:
        - {port: 4369, protocol: TCP}
        - {port: 25672, protocol: TCP}
        - {port: 35672, endPort: 35682, protocol: TCP}
    {{- with $policy.rabbitmqOperator }}
    - from:
        {{- toYaml . | nindent 8 }}
      ports: [{port: 15672, protocol: TCP}]
    {{- end }}
    {{- with $policy.monitoring }}
    - from:
        {{- toYaml . | nindent 8 }}
      ports: [{port: 15692, protocol: TCP}]
    {{- end }}
{{- end }}
{{- /* `helm test` knocks at the doors of systems and partners, so its pod may go where the roles go. */}}
{{- range .Values.systems }}
{{- include "civilhub.opening" (dict "root" $ "entry" . "kind" "system" "out" (list "adapters" "test") "in" "adapters") }}
{{- end }}
{{- range include "civilhub.partners" . | fromJsonArray }}
{{- include "civilhub.opening" (dict "root" $ "entry" . "kind" "partner" "out" (list "deliver" "exchange" "test") "in" "api") }}
{{- end }}
{{- end }}
{{- end }}
{{/* Egress rules to DNS and the database. Policies see the port of the pod that answers, not of its Service: 5353 on OpenShift. */}}
{{- define "civilhub.toStore" -}}
- to:
    {{- toYaml .dns | nindent 4 }}
  ports:
    {{- range list 53 5353 }}
    - {port: {{ . }}, protocol: UDP}
    - {port: {{ . }}, protocol: TCP}
    {{- end }}
- to:
    {{- toYaml .store.to | nindent 4 }}
  ports: [{port: {{ .store.port }}, protocol: TCP}]
{{- end }}
{{/* One policy for each direction that a system or partner names. */}}
{{- define "civilhub.opening" }}
{{- $network := .entry.network | default dict }}
{{- with $network.egress }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "civilhub.metadata" (dict "root" $.root "name" (include "civilhub.named" (dict "root" $.root "suffix" (printf "%s-%s-out" $.kind $.entry.slug)))) | nindent 2 }}
spec:
  podSelector:
    {{- include "civilhub.pods" (dict "root" $.root "components" $.out) | nindent 4 }}
  policyTypes: [Egress]
  egress:
    {{- range . }}
    - to:
        {{- range .cidrs }}
        - ipBlock: {cidr: {{ . | quote }}}
        {{- end }}
      ports:
        {{- range .ports }}
        - {port: {{ . }}, protocol: TCP}
        {{- end }}
    {{- end }}
{{- end }}
{{- with $network.ingress }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "civilhub.metadata" (dict "root" $.root "name" (include "civilhub.named" (dict "root" $.root "suffix" (printf "%s-%s-in" $.kind $.entry.slug))) "component" $.in) | nindent 2 }}
spec:
  podSelector:
    {{- include "civilhub.pods" (dict "root" $.root "component" $.in) | nindent 4 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        {{- range . }}
        - ipBlock: {cidr: {{ . | quote }}}
        {{- end }}
      ports:
        - {port: http, protocol: TCP}
        {{- if include "civilhub.secured" (dict "root" $.root "role" $.in) }}
        - {port: https, protocol: TCP}
        {{- end }}
{{- end }}
{{- end }}
