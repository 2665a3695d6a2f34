{{- if .Values.sandbox.enabled }}
{{- $name := include "civilhub.named" (dict "root" . "suffix" "sandbox") }}
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "civilhub.metadata" (dict "root" . "name" $name "component" "sandbox") | nindent 2 }}
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels:
      {{- include "civilhub.selector" . | nindent 6 }}
      app.kubernetes.io/component: sandbox
  template:
    metadata:
      labels:
        {{- include "civilhub.podLabels" (dict "root" . "component" "sandbox") | nindent 8 }}
        civilhub/metrics: "true"
      {{- with .Values.commonAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ include "civilhub.serviceAccount" . | quote }}
      {{- include "civilhub.podSecurity" (dict "root" $) | nindent 6 }}
      {{- include "civilhub.placement" (dict "root" .) | nindent 6 }}
      terminationGracePeriodSeconds: {{ .Values.drain.gracePeriodSeconds }}
      containers:
        - name: sandbox
          {{- include "civilhub.container" (dict "root" $) | nindent 10 }}
          {{- with .Values.sandbox }}
          {{- if .partner }}
          args: [partner, sandbox, {{ .partner | quote }}, --public, {{ required "sandbox.publicKey is needed beside sandbox.partner" .publicKey | quote }}, --listen, {{ include "civilhub.listen" $ }}]
          {{- else }}
          args: [demo, --persons, {{ int64 .persons | quote }}, --seed, {{ int64 .seed | quote }}]
          {{- end }}
          {{- end }}
          env:
            - {name: CIVILHUB__HTTP__LISTEN, value: {{ include "civilhub.listen" . }}}
            - {name: CIVILHUB__HUB__DATA, value: /var/lib/civilhub}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: http, containerPort: 8080, protocol: TCP}
          {{- include "civilhub.probes" . | nindent 10 }}
          resources:
            {{- toYaml .Values.sandbox.resources | nindent 12 }}
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
            - {name: data, mountPath: /var/lib/civilhub}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: tmp
          emptyDir: {sizeLimit: 64Mi}
        # Invented people: nothing is lost with the pod.
        - name: data
          emptyDir: {sizeLimit: 4Gi}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
{{- end }}
