{{- $sandbox := .Values.sandbox.enabled }}
{{- $api := ternary "sandbox" "api" $sandbox }}
apiVersion: v1
kind: Service
metadata:
  {{- include "civilhub.metadata" (dict "root" . "name" (include "civilhub.service" (dict "root" . "suffix" "api")) "component" $api "annotations" .Values.api.service.annotations) | nindent 2 }}
spec:
  type: {{ .Values.api.service.type }}
  selector:
    {{- include "civilhub.selector" . | nindent 4 }}
    app.kubernetes.io/component: {{ $api }}
  ports:
    - {name: http, port: {{ .Values.api.service.port }}, targetPort: http, protocol: TCP}
{{- if include "civilhub.secured" (dict "root" . "role" $api) }}
{{- $type := .Values.api.tls.serviceType | default "LoadBalancer" }}
---
# Apart from the one above, or plain HTTP would be reached from outside too.
apiVersion: v1
kind: Service
metadata:
  {{- include "civilhub.metadata" (dict "root" . "name" (include "civilhub.service" (dict "root" . "suffix" "tls")) "component" "api" "annotations" .Values.api.tls.annotations) | nindent 2 }}
spec:
  type: {{ $type }}
  {{- if ne $type "ClusterIP" }}
  # The network policies, and the hub for hospitals, go by the caller's address: a node must not put its own there.
  externalTrafficPolicy: Local
  {{- end }}
  {{- if and (eq $type "LoadBalancer") .Values.api.tls.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson .Values.api.tls.loadBalancerSourceRanges }}
  {{- end }}
  selector:
    {{- include "civilhub.selector" . | nindent 4 }}
    app.kubernetes.io/component: api
  ports:
    - {name: https, port: {{ .Values.api.tls.port | default 443 }}, targetPort: https, protocol: TCP}
{{- end }}
---
# Pushed records go to the one adapters process.
apiVersion: v1
kind: Service
metadata:
  {{- include "civilhub.metadata" (dict "root" . "name" (include "civilhub.service" (dict "root" . "suffix" "intake")) "component" (ternary "sandbox" "adapters" $sandbox)) | nindent 2 }}
spec:
  type: ClusterIP
  selector:
    {{- include "civilhub.selector" . | nindent 4 }}
    app.kubernetes.io/component: {{ ternary "sandbox" "adapters" $sandbox }}
  ports:
    - {name: http, port: 80, targetPort: http, protocol: TCP}
---
# Every pod, for Prometheus: one that is not ready has the most to tell.
apiVersion: v1
kind: Service
metadata:
  {{- include "civilhub.metadata" (dict "root" . "name" (include "civilhub.service" (dict "root" . "suffix" "metrics")) "labels" (dict "civilhub/metrics" "true")) | nindent 2 }}
spec:
  type: ClusterIP
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "civilhub.selector" . | nindent 4 }}
    civilhub/metrics: "true"
  ports:
    - {name: http, port: 8080, targetPort: http, protocol: TCP}
