{{/* The pod of a role. Every role has the same configuration and the same places; they differ in credentials and volumes:
     only the adapters, the API for what is pushed, and the pod of `helm test` see the credentials of the legacy systems. */}}

{{- define "civilhub.deployment" -}}
{{- $root := .root -}}
{{- $role := .role -}}
{{- $values := index $root.Values $role -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "civilhub.metadata" (dict "root" $root "name" (include "civilhub.named" (dict "root" $root "suffix" $role)) "component" $role) | nindent 2 }}
spec:
  {{- if $root.Values.suspend }}
  replicas: 0
  {{- else if eq (dig "autoscaling" "kind" "none" $values) "none" }}
  replicas: {{ $values.replicas | default 1 }}
  {{- end }}
  revisionHistoryLimit: 5
  # A readiness that holds for a moment only does not take the next old pod away.
  minReadySeconds: 5
  {{- if eq $role "router" }}
  # A router is ready when it has read the person index: that of a province takes longer than the default of ten minutes.
  progressDeadlineSeconds: 3600
  {{- end }}
  strategy:
    {{- if or (and (eq $role "adapters") (eq (include "civilhub.inboxAlone" $root) "true")) (and (eq $role "deliver") (eq (include "civilhub.lakeAlone" $root) "true")) }}
    # Only one pod at a time can mount the volume.
    type: Recreate
    {{- else }}
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
    {{- end }}
  selector:
    matchLabels:
      {{- include "civilhub.selector" $root | nindent 6 }}
      app.kubernetes.io/component: {{ $role }}
  template:
    metadata:
      labels:
        {{- include "civilhub.podLabels" (dict "root" $root "component" $role "own" $values) | nindent 8 }}
        civilhub/metrics: "true"
      annotations:
        checksum/configuration: {{ include "civilhub.checksum" $root }}
        {{- with merge (dict) ($values.podAnnotations | default dict) ($root.Values.commonAnnotations | default dict) }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: {{ include "civilhub.serviceAccount" $root | quote }}
      {{- include "civilhub.podSecurity" $ | nindent 6 }}
      terminationGracePeriodSeconds: {{ $root.Values.drain.gracePeriodSeconds }}
      {{- include "civilhub.placement" (dict "root" $root "own" $values) | nindent 6 }}
      {{- include "civilhub.spread" (dict "root" $root "role" $role) | nindent 6 }}
      initContainers:
        {{- include "civilhub.joined" (merge (dict "key" "initContainers") $) | nindent 8 }}
        # Brings the tables up to date when the release is new; before an upgrade a hook has done it, and this finds nothing
        # to do. Several at once wait for one another.
        - name: migrate
          {{- include "civilhub.container" $ | nindent 10 }}
          args: [migrate]
          env:
            {{- include "civilhub.env.store" $root | nindent 12 }}
          resources:
            requests: {cpu: 50m, memory: 64Mi}
            limits: {memory: 256Mi}
          volumeMounts:
            {{- include "civilhub.mounts.store" $root | nindent 12 }}
        {{- if has $role (list "router" "api") }}
        # A new pod knows no last good version of a partner's file. Records would pass that partner by, and a household would be
        # verified without that bank: the old pods go on.
        - name: partners
          {{- include "civilhub.container" $ | nindent 10 }}
          args: [partner, list]
          env:
            {{- include "civilhub.env" (dict "root" $root "role" $role) | nindent 12 }}
          {{- include "civilhub.envFrom" $ | nindent 10 }}
          resources:
            requests: {cpu: 50m, memory: 64Mi}
            limits: {memory: 256Mi}
          volumeMounts:
            {{- include "civilhub.mounts" (dict "root" $root "role" $role) | nindent 12 }}
        {{- end }}
      containers:
        - name: {{ $role }}
          {{- include "civilhub.container" $ | nindent 10 }}
          args: [serve, {{ $role }}]
          env:
            {{- include "civilhub.env" (dict "root" $root "role" $role) | nindent 12 }}
          {{- include "civilhub.envFrom" $ | nindent 10 }}
          ports:
            - {name: http, containerPort: 8080, protocol: TCP}
            {{- if include "civilhub.secured" . }}
            - {name: https, containerPort: 8443, protocol: TCP}
            {{- end }}
          {{- include "civilhub.probes" $root | nindent 10 }}
          {{- if and (gt (int $root.Values.drain.preStopSeconds) 0) (semverCompare ">=1.30.0-0" $root.Capabilities.KubeVersion.Version) }}
          lifecycle:
            preStop:
              sleep: {seconds: {{ $root.Values.drain.preStopSeconds }}}
          {{- end }}
          resources:
            {{- toYaml $values.resources | nindent 12 }}
          volumeMounts:
            {{- include "civilhub.mounts" (dict "root" $root "role" $role) | nindent 12 }}
        {{- include "civilhub.joined" (merge (dict "key" "sidecars") $) | nindent 8 }}
      volumes:
        {{- include "civilhub.volumes" (dict "root" $root "role" $role) | nindent 8 }}
{{- end -}}

{{/* What the restricted profile asks of a pod, and no token of the API server. Arguments: root, role (optional). */}}
{{- define "civilhub.podSecurity" -}}
automountServiceAccountToken: false
# Services of the namespace would become variables of the hub otherwise.
enableServiceLinks: false
{{- with concat (.root.Values.image.pullSecrets | default list) (dig "imagePullSecrets" list .root.Values.global | default list) | uniq }}
imagePullSecrets:
  {{- range . }}
  - name: {{ if kindIs "map" . }}{{ .name | quote }}{{ else }}{{ . | quote }}{{ end }}
  {{- end }}
{{- end }}
{{- $context := dict "runAsNonRoot" true "seccompProfile" (dict "type" "RuntimeDefault") }}
{{- with .root.Values.security.runAsUser }}
{{- $context = merge $context (dict "runAsUser" (int64 .) "runAsGroup" (int64 .)) }}
{{- end }}
{{- with .root.Values.security.fsGroup }}
{{- $context = merge $context (dict "fsGroup" (int64 .) "fsGroupChangePolicy" "OnRootMismatch") }}
{{- end }}
securityContext:
  {{- include "civilhub.overridden" (merge (dict "key" "podSecurityContext" "defaults" $context) .) | nindent 2 }}
{{- end -}}

{{/* Where a pod may run: each value as its part has it (`own`, may be left out), else as all pods have it. */}}
{{- define "civilhub.placement" -}}
{{- $placement := dict -}}
{{- range $key := list "nodeSelector" "tolerations" "affinity" "priorityClassName" -}}
{{- with index ($.own | default dict) $key | default (index $.root.Values $key) -}}
{{- $_ := set $placement $key . -}}
{{- end -}}
{{- end -}}
{{- with $placement }}{{ toYaml . }}{{ end -}}
{{- end -}}

{{/* The image and security context of a container of the hub. Arguments: root, role (optional). */}}
{{- define "civilhub.container" -}}
image: {{ include "civilhub.image" .root }}
imagePullPolicy: {{ .root.Values.image.pullPolicy }}
{{ include "civilhub.containerSecurity" . }}
{{- end -}}

{{- define "civilhub.containerSecurity" -}}
{{- $context := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) -}}
securityContext:
  {{- include "civilhub.overridden" (merge (dict "key" "securityContext" "defaults" $context) .) | nindent 2 }}
{{- end -}}

{{- define "civilhub.spread" -}}
{{- $spread := .root.Values.topologySpread -}}
{{- $own := (index .root.Values .role).topologySpreadConstraints | default .root.Values.topologySpreadConstraints -}}
topologySpreadConstraints:
  {{- range $own }}
  {{- $pods := include "civilhub.pods" (dict "root" $.root "component" $.role) | fromYaml }}
  - {{ merge (dict "labelSelector" (.labelSelector | default $pods)) . | toJson }}
  {{- else }}
  - maxSkew: 1
    topologyKey: kubernetes.io/hostname
    whenUnsatisfiable: {{ $spread.hosts }}
    labelSelector:
      {{- include "civilhub.pods" (dict "root" .root "component" .role) | nindent 6 }}
    matchLabelKeys: [pod-template-hash]
  {{- with $spread.zones }}
  - maxSkew: 1
    topologyKey: topology.kubernetes.io/zone
    whenUnsatisfiable: {{ . }}
    labelSelector:
      {{- include "civilhub.pods" (dict "root" $.root "component" $.role) | nindent 6 }}
    matchLabelKeys: [pod-template-hash]
  {{- end }}
  {{- end }}
{{- end -}}

{{- define "civilhub.probes" -}}
{{- $probes := .Values.probes -}}
startupProbe:
  httpGet: {path: /livez, port: http}
  periodSeconds: 5
  timeoutSeconds: {{ $probes.timeoutSeconds }}
  failureThreshold: {{ max 1 (div $probes.startupSeconds 5) }}
livenessProbe:
  httpGet: {path: /livez, port: http}
  periodSeconds: {{ $probes.periodSeconds }}
  timeoutSeconds: {{ $probes.timeoutSeconds }}
  failureThreshold: {{ $probes.failureThreshold }}
readinessProbe:
  httpGet: {path: /readyz, port: http}
  periodSeconds: {{ $probes.periodSeconds }}
  timeoutSeconds: {{ $probes.timeoutSeconds }}
  failureThreshold: {{ $probes.failureThreshold }}
{{- end -}}

{{/* === variables === */}}

{{/* The address of the store alone: all that a migration needs. */}}
{{- define "civilhub.env.store" -}}
{{- if include "civilhub.isBundled" (dict "root" . "server" "postgresql") -}}
{{ include "civilhub.env.password" (dict "root" . "name" "POSTGRES_PASSWORD" "server" "postgresql") }}
- name: CIVILHUB__STORE__URL
  value: postgres://civilhub:$(POSTGRES_PASSWORD)@{{ include "civilhub.service" (dict "root" . "suffix" "postgresql") }}:5432/civilhub
{{- else -}}
- name: CIVILHUB__STORE__URL
  valueFrom:
    secretKeyRef:
      name: {{ .Values.store.existingSecret.name | quote }}
      key: {{ .Values.store.existingSecret.urlKey | quote }}
{{- end -}}
{{- end -}}

{{/* Places and addresses, which only the pod knows; all other settings stand in the configuration file. */}}
{{- define "civilhub.env.all" -}}
{{- $root := .root -}}
- {name: CIVILHUB_CONFIG, value: /etc/civilhub/config/civilhub.toml}
- {name: CIVILHUB__HTTP__LISTEN, value: {{ include "civilhub.listen" $root }}}
{{- if include "civilhub.secured" . }}
- {name: CIVILHUB__TLS__LISTEN, value: {{ include "civilhub.listen" $root | replace "8080" "8443" }}}
- {name: CIVILHUB__TLS__CERTIFICATE, value: /run/secrets/civilhub/tls/tls.crt}
- {name: CIVILHUB__TLS__KEY, value: /run/secrets/civilhub/tls/tls.key}
{{- if $root.Values.api.tls.clientCaKey }}
- {name: CIVILHUB__TLS__CLIENT_CA, value: /run/secrets/civilhub/tls/clients.crt}
{{- end }}
{{- end }}
- {name: CIVILHUB__HUB__DATA, value: /var/lib/civilhub}
- {name: CIVILHUB__HUB__SYSTEMS, value: {{ include "civilhub.slugs" $root | quote }}}
- {name: CIVILHUB__HUB__ROLES, value: "adapters,router,deliver,{{ if $root.Values.exchange.enabled }}exchange,{{ end }}api"}
- {name: CIVILHUB__KEYS__FILE, value: /run/secrets/civilhub/keys/keys.toml}
- {name: CIVILHUB__PATHS__ADAPTERS, value: /usr/share/civilhub/adapters}
- {name: CIVILHUB__PATHS__SCHEMAS, value: /usr/share/civilhub/schemas}
- {name: CIVILHUB__PATHS__PARTNERS, value: {{ ternary "/usr/share/civilhub/config/partners" "/etc/civilhub/partners" (eq (include "civilhub.partnerFiles" $root) "image") }}}
{{- range $kind, $_ := include "civilhub.ownFiles" $root | fromJson }}
- {name: CIVILHUB__PATHS__{{ upper $kind }}, value: /etc/civilhub/{{ $kind }}}
{{- end }}
{{ include "civilhub.env.store" $root }}
- {name: CIVILHUB__BUS__KIND, value: rabbitmq}
{{ include "civilhub.env.bus" $root }}
{{- range include "civilhub.systems" $root | fromJsonArray }}
{{- if or (has $.role (list "adapters" "test")) (and (eq $.role "api") .push) }}
{{- include "civilhub.env.credentials" .credentials }}
{{- end }}
{{- end }}
{{- range include "civilhub.partners" $root | fromJsonArray }}
{{- include "civilhub.env.credentials" .credentials }}
{{- end }}
{{- $values := index $root.Values (ternary "adapters" .role (eq .role "test")) }}
{{- with concat ($root.Values.extraEnv | default list) ($values.extraEnv | default list) }}
{{ toYaml . }}
{{- end }}
{{- end -}}

{{/* Each variable once, since Helm 4 cannot apply a name twice: the last of that name. It stays where others refer to it, unless it refers to others. */}}
{{- define "civilhub.env" -}}
{{- $names := list -}}
{{- $last := dict -}}
{{- range include "civilhub.env.all" . | fromYamlArray -}}
{{- if contains "$(" (toString .value) -}}{{- $names = without $names .name -}}{{- end -}}
{{- $names = append $names .name -}}
{{- $_ := set $last .name . -}}
{{- end -}}
{{- $once := list -}}
{{- range uniq $names -}}{{- $once = append $once (get $last .) -}}{{- end -}}
{{- toYaml $once -}}
{{- end -}}

{{- define "civilhub.envFrom" -}}
{{- with include "civilhub.joined" (dict "root" .root "role" (ternary "adapters" .role (eq .role "test")) "key" "extraEnvFrom") -}}
envFrom:
  {{- . | nindent 2 }}
{{- end -}}
{{- end -}}

{{- define "civilhub.listen" -}}
{{- if .Values.ipv6 }}"[::]:8080"{{ else }}"0.0.0.0:8080"{{ end -}}
{{- end -}}

{{- define "civilhub.slugs" -}}
{{- $slugs := list -}}
{{- range include "civilhub.systems" . | fromJsonArray -}}{{- $slugs = append $slugs .slug -}}{{- end -}}
{{- join "," $slugs -}}
{{- end -}}

{{/* The operator's generated passwords have only letters, digits, - and _: they may stand in an address as they are. */}}
{{- define "civilhub.env.bus" -}}
{{- if include "civilhub.isBundled" (dict "root" . "server" "rabbitmq") -}}
{{ include "civilhub.env.password" (dict "root" . "name" "RABBITMQ_PASSWORD" "server" "rabbitmq") }}
- name: CIVILHUB__BUS__URL
  value: amqp://civilhub:$(RABBITMQ_PASSWORD)@{{ include "civilhub.broker" . }}:5672/%2f
{{- else if eq .Values.rabbitmq.mode "operator" -}}
{{- $secret := printf "%s-default-user" (include "civilhub.broker" .) -}}
- name: RABBITMQ_USERNAME
  valueFrom:
    secretKeyRef: {name: {{ $secret }}, key: username}
- name: RABBITMQ_PASSWORD
  valueFrom:
    secretKeyRef: {name: {{ $secret }}, key: password}
- name: CIVILHUB__BUS__URL
  value: amqp://$(RABBITMQ_USERNAME):$(RABBITMQ_PASSWORD)@{{ include "civilhub.broker" . }}.{{ .Release.Namespace }}.svc:5672/%2f
{{- else -}}
- name: CIVILHUB__BUS__URL
  valueFrom:
    secretKeyRef:
      name: {{ .Values.rabbitmq.existingSecret.name | quote }}
      key: {{ .Values.rabbitmq.existingSecret.urlKey | quote }}
{{- end -}}
{{- end -}}

{{- define "civilhub.env.credentials" -}}
{{- range $variable, $key := (. | default dict).env }}
- name: {{ $variable | quote }}
  valueFrom:
    secretKeyRef: {name: {{ $.existingSecret | quote }}, key: {{ $key | quote }}}
{{- end }}
{{- end -}}

{{/* === volumes === */}}

{{- define "civilhub.mounts.store" -}}
- {name: tmp, mountPath: /tmp}
{{- if .Values.store.tls.existingSecret }}
- {name: store-tls, mountPath: /run/secrets/civilhub/store, readOnly: true}
{{- end }}
{{- end -}}

{{- define "civilhub.mounts" -}}
{{- $root := .root -}}
{{ include "civilhub.mounts.store" $root }}
- {name: data, mountPath: /var/lib/civilhub}
- {name: config, mountPath: /etc/civilhub/config, readOnly: true}
- {name: partners, mountPath: /etc/civilhub/partners, readOnly: true}
- {name: keys, mountPath: /run/secrets/civilhub/keys, readOnly: true}
{{- if include "civilhub.secured" . }}
- {name: tls, mountPath: /run/secrets/civilhub/tls, readOnly: true}
{{- end }}
{{- if include "civilhub.secretFiles" (dict "list" (include "civilhub.partners" $root | fromJsonArray)) }}
- {name: partner-secrets, mountPath: /run/secrets/civilhub/partners, readOnly: true}
{{- end }}
{{- if include "civilhub.systemFiles" . }}
- {name: system-secrets, mountPath: /run/secrets/civilhub/systems, readOnly: true}
{{- end }}
{{- range include "civilhub.systems" $root | fromJsonArray }}
{{- if .adapter }}
- {name: {{ include "civilhub.adapterVolume" . }}, mountPath: /usr/share/civilhub/adapters/{{ .slug }}, readOnly: true}
{{- end }}
{{- end }}
{{- if eq .role "adapters" }}
- {name: inbox, mountPath: /var/lib/civilhub/inbox}
{{- end }}
{{- if or (eq .role "deliver") (and (eq .role "test") (include "civilhub.testsLake" $root)) }}
- {name: lake, mountPath: /var/lib/civilhub/lake}
{{- end }}
{{- range $kind, $_ := include "civilhub.ownFiles" $root | fromJson }}
- {name: own-{{ $kind }}, mountPath: /etc/civilhub/{{ $kind }}, readOnly: true}
{{- end }}
{{ include "civilhub.joined" (dict "root" $root "role" .role "key" "extraVolumeMounts") }}
{{- end -}}

{{- define "civilhub.volumes" -}}
{{- $root := .root -}}
{{ include "civilhub.volumes.store" $root }}
- name: data
  emptyDir: {sizeLimit: 1Gi}
- name: config
  configMap:
    name: {{ include "civilhub.configMap" $root }}
    items: [{key: civilhub.toml, path: civilhub.toml}]
- name: partners
  projected:
    sources:
      - configMap:
          name: {{ include "civilhub.named" (dict "root" $root "suffix" "partners") }}
      {{- range include "civilhub.partners" $root | fromJsonArray }}
      {{- if .existingConfigMap }}
      - configMap:
          name: {{ .existingConfigMap | quote }}
          items: [{key: {{ .slug }}.toml, path: {{ .slug }}.toml}]
      {{- end }}
      {{- end }}
- name: keys
  secret:
    secretName: {{ $root.Values.keys.existingSecret.name | default (include "civilhub.generatedSecret" $root) | quote }}
    defaultMode: 0440
    items: [{key: {{ ternary "keys.toml" $root.Values.keys.existingSecret.key (not $root.Values.keys.existingSecret.name) | quote }}, path: keys.toml}]
{{- with include "civilhub.secured" . }}
- name: tls
  secret:
    secretName: {{ . | quote }}
    defaultMode: 0440
    items:
      - {key: tls.crt, path: tls.crt}
      - {key: tls.key, path: tls.key}
      {{- with $root.Values.api.tls.clientCaKey }}
      - {key: {{ . | quote }}, path: clients.crt}
      {{- end }}
{{- end }}
{{- with include "civilhub.secretFiles" (dict "list" (include "civilhub.partners" $root | fromJsonArray)) }}
- name: partner-secrets
  projected:
    defaultMode: 0440
    sources:
      {{- . | nindent 6 }}
{{- end }}
{{- with include "civilhub.systemFiles" . }}
- name: system-secrets
  projected:
    defaultMode: 0440
    sources:
      {{- . | nindent 6 }}
{{- end }}
{{- range include "civilhub.systems" $root | fromJsonArray }}
{{- if .adapter }}
- name: {{ include "civilhub.adapterVolume" . }}
  configMap:
    name: {{ default (include "civilhub.named" (dict "root" $root "suffix" (printf "adapter-%s" .slug))) .adapter.existingConfigMap | quote }}
{{- end }}
{{- end }}
{{- if eq .role "adapters" }}
{{ include "civilhub.claim" (dict "root" $root "name" "inbox" "values" $root.Values.adapters.inbox) }}
{{- end }}
{{- if or (eq .role "deliver") (and (eq .role "test") (include "civilhub.testsLake" $root)) }}
{{ include "civilhub.claim" (dict "root" $root "name" "lake" "values" $root.Values.deliver.lake) }}
{{- end }}
{{- range $kind, $files := include "civilhub.ownFiles" $root | fromJson }}
- name: own-{{ $kind }}
  configMap:
    name: {{ include "civilhub.named" (dict "root" $root "suffix" $kind) }}
    items:
      {{- range $path, $_ := $files }}
      - {key: {{ replace "/" "." $path | quote }}, path: {{ quote $path }}}
      {{- end }}
{{- end }}
{{ include "civilhub.joined" (dict "root" $root "role" .role "key" "extraVolumes") }}
{{- end -}}

{{- define "civilhub.volumes.store" -}}
- name: tmp
  emptyDir: {sizeLimit: 64Mi}
{{- with .Values.store.tls }}
{{- if .existingSecret }}
- name: store-tls
  secret:
    secretName: {{ .existingSecret | quote }}
    defaultMode: 0440
    items:
      - {key: {{ .caKey | quote }}, path: ca.crt}
      {{- with .certificateKey }}
      - {key: {{ . | quote }}, path: tls.crt}
      {{- end }}
      {{- with .privateKeyKey }}
      - {key: {{ . | quote }}, path: tls.key}
      {{- end }}
{{- end }}
{{- end }}
{{- end -}}

{{- define "civilhub.claim" -}}
- name: {{ .name }}
{{- if .values.existingClaim }}
  persistentVolumeClaim: {claimName: {{ .values.existingClaim | quote }}}
{{- else if .values.enabled }}
  persistentVolumeClaim: {claimName: {{ include "civilhub.named" (dict "root" .root "suffix" .name) }}}
{{- else }}
  emptyDir: {}
{{- end }}
{{- end -}}

{{/* Sources of a projected volume: <slug>/<key> for each key of each entry that names files. Only entries with `push` if asked. */}}
{{- define "civilhub.secretFiles" -}}
{{- range .list }}
{{- if and (or (not $.push) .push) (.credentials | default dict).files }}
- secret:
    name: {{ .credentials.existingSecret | quote }}
    items:
      {{- $slug := .slug }}
      {{- range .credentials.files }}
      - {key: {{ . | quote }}, path: {{ $slug }}/{{ . }}}
      {{- end }}
{{- end }}
{{- end }}
{{- end -}}

{{- define "civilhub.systemFiles" -}}
{{- if has .role (list "adapters" "test") -}}
{{- include "civilhub.secretFiles" (dict "list" (include "civilhub.systems" .root | fromJsonArray)) -}}
{{- else if eq .role "api" -}}
{{- include "civilhub.secretFiles" (dict "list" (include "civilhub.systems" .root | fromJsonArray) "push" true) -}}
{{- end -}}
{{- end -}}

{{- define "civilhub.adapterVolume" -}}
{{- printf "adapter-%s" .slug | trunc 63 | trimSuffix "-" -}}
{{- end -}}

{{- define "civilhub.configMap" -}}
{{- default (include "civilhub.named" (dict "root" . "suffix" "config")) .Values.configuration.existingConfigMap -}}
{{- end -}}

{{/* Pods start again when a text that the chart mounts changes; they read it at the start only. */}}
{{- define "civilhub.checksum" -}}
{{- list (include "civilhub.configText" .) (include "civilhub.systems" .) (include "civilhub.partners" .) (include "civilhub.ownFiles" .) | join "\n" | sha256sum -}}
{{- end -}}

{{/* Whether the drop folders belong to one pod at a time. */}}
{{- define "civilhub.inboxAlone" -}}
{{- $inbox := .Values.adapters.inbox -}}
{{- if or $inbox.existingClaim (not $inbox.enabled) -}}
{{- le (int .Values.adapters.replicas) 1 -}}
{{- else -}}
{{- not (has "ReadWriteMany" $inbox.accessModes) -}}
{{- end -}}
{{- end -}}

{{/* Whether one pod at a time can mount the lake. */}}
{{- define "civilhub.lakeAlone" -}}
{{- $lake := .Values.deliver.lake -}}
{{- if $lake.existingClaim -}}
{{- eq (int .Values.deliver.replicas) 1 -}}
{{- else -}}
{{- and $lake.enabled (not (has "ReadWriteMany" $lake.accessModes)) -}}
{{- end -}}
{{- end -}}

{{/* "true" if `helm test` mounts the lake's claim. Without it, `doctor` reports the lake's tables as missing. */}}
{{- define "civilhub.testsLake" -}}
{{- with .Values.deliver.lake -}}
{{- if and (or .existingClaim .enabled) (not (has "ReadWriteOncePod" .accessModes)) }}true{{ end -}}
{{- end -}}
{{- end -}}
