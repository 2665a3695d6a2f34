{{/* A bundled server: one pod with a volume, its Service and its network policy.
     Arguments: root, server, port, data (the volume's path), scratch (other writable paths), container (more fields, as YAML),
     and config (the path of the server's ConfigMap file, if it has one). */}}
{{- define "civilhub.server" -}}
{{- $root := .root -}}
{{- $values := index $root.Values .server -}}
{{- $name := include "civilhub.service" (dict "root" $root "suffix" .server) -}}
{{- $metadata := include "civilhub.metadata" (dict "root" $root "name" $name "component" .server) -}}
{{- $pods := include "civilhub.pods" (dict "root" $root "component" .server) -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- $metadata | nindent 2 }}
spec:
  serviceName: {{ $name }}
  replicas: 1
  selector:
    {{- $pods | nindent 4 }}
  template:
    metadata:
      labels:
        {{- include "civilhub.podLabels" (dict "root" $root "component" .server) | nindent 8 }}
      annotations:
        {{- merge (dict "checksum/configuration" ($values.config | default "" | sha256sum)) $root.Values.commonAnnotations | toYaml | nindent 8 }}
    spec:
      serviceAccountName: {{ include "civilhub.serviceAccount" $root | quote }}
      {{- include "civilhub.podSecurity" (dict "root" $root) | nindent 6 }}
      {{- include "civilhub.placement" (dict "root" $root) | nindent 6 }}
      containers:
        - name: {{ .server }}
          image: {{ with dig "imageRegistry" "" $root.Values.global }}{{ . }}/{{ end }}{{ $values.image }}
          {{- include "civilhub.containerSecurity" (dict "root" $root) | nindent 10 }}
          {{- .container | nindent 10 }}
          ports:
            - {name: client, containerPort: {{ .port }}, protocol: TCP}
          readinessProbe:
            tcpSocket: {port: client}
            periodSeconds: 5
          resources:
            {{- toYaml $values.resources | nindent 12 }}
          volumeMounts:
            {{- range $index, $path := .scratch }}
            - {name: scratch-{{ $index }}, mountPath: {{ $path }}}
            {{- end }}
            - {name: data, mountPath: {{ .data }}}
            {{- with .config }}
            - {name: config, mountPath: {{ . }}, subPath: {{ base . }}, readOnly: true}
            {{- end }}
      volumes:
        {{- range $index, $path := .scratch }}
        - {name: scratch-{{ $index }}, emptyDir: {}}
        {{- end }}
        {{- if .config }}
        - {name: config, configMap: {name: {{ $name }}}}
        {{- end }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $values.storage.className }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests: {storage: {{ $values.storage.size }}}
---
apiVersion: v1
kind: Service
metadata:
  {{- $metadata | nindent 2 }}
spec:
  selector:
    {{- (fromYaml $pods).matchLabels | toYaml | nindent 4 }}
  ports:
    - {name: client, port: {{ .port }}, targetPort: client, protocol: TCP}
{{- with .config }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- $metadata | nindent 2 }}
data:
  {{- toYaml (dict (base .) $values.config) | nindent 2 }}
{{- end }}
{{- if $root.Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- $metadata | nindent 2 }}
spec:
  podSelector:
    {{- $pods | nindent 4 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            {{- include "civilhub.pods" (dict "root" $root) | nindent 12 }}
      ports: [{port: {{ .port }}, protocol: TCP}]
{{- end }}
{{- end -}}

{{/* A variable with a bundled server's password. Arguments: root, name, server. */}}
{{- define "civilhub.env.password" -}}
- name: {{ .name }}
  valueFrom:
    secretKeyRef: {name: {{ include "civilhub.generatedSecret" .root | quote }}, key: {{ .server }}-password}
{{- end -}}
