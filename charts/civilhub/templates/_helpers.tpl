{{/* Names, labels, image: what every resource has. */}}

{{- define "civilhub.name" -}}
{{- default .Chart.Name .Values.nameOverride | trunc 40 | trimSuffix "-" -}}
{{- end -}}

{{- define "civilhub.fullname" -}}
{{- if .Values.fullnameOverride -}}
{{- .Values.fullnameOverride | trunc 40 | trimSuffix "-" | trimSuffix "." -}}
{{- else if contains (include "civilhub.name" .) .Release.Name -}}
{{- .Release.Name | trunc 40 | trimSuffix "-" | trimSuffix "." -}}
{{- else -}}
{{- printf "%s-%s" .Release.Name (include "civilhub.name" .) | trunc 40 | trimSuffix "-" | trimSuffix "." -}}
{{- end -}}
{{- end -}}

{{/* A name of the release with something behind it, at most 63 characters; long ends keep a hash that tells them apart. */}}
{{- define "civilhub.named" -}}
{{- $name := printf "%s-%s" (include "civilhub.fullname" .root) .suffix -}}
{{- if gt (len $name) 63 -}}
{{- printf "%s-%s" (trunc 54 $name | trimSuffix "-") (sha256sum $name | trunc 8) -}}
{{- else -}}
{{- $name -}}
{{- end -}}
{{- end -}}

{{/* The name of a release may have a dot, that of a Service not. All else keeps it: volumes may be there under it. */}}
{{- define "civilhub.service" -}}
{{- include "civilhub.named" . | replace "." "-" -}}
{{- end -}}

{{- define "civilhub.selector" -}}
app.kubernetes.io/name: {{ include "civilhub.name" . | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{/* The chart's labels win over `commonLabels`, because selectors depend on them. */}}
{{- define "civilhub.labels" -}}
{{- $labels := include "civilhub.selector" . | fromYaml -}}
{{- $_ := set $labels "app.kubernetes.io/version" .Chart.AppVersion -}}
{{- $_ := set $labels "app.kubernetes.io/managed-by" .Release.Service -}}
{{- $_ := set $labels "helm.sh/chart" (printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" | trunc 63) -}}
{{- merge $labels (omit (.Values.commonLabels | default dict) "app.kubernetes.io/component" "civilhub/metrics") | toYaml -}}
{{- end -}}

{{/* The labels of a pod. Arguments: root, component, own (the role's values, optional). */}}
{{- define "civilhub.podLabels" -}}
{{- $selector := merge (dict "app.kubernetes.io/component" .component) (include "civilhub.selector" .root | fromYaml) -}}
{{- $given := merge (dict) ((.own | default dict).podLabels | default dict) (.root.Values.podLabels | default dict) -}}
{{- merge $selector (omit $given "civilhub/metrics") (include "civilhub.labels" .root | fromYaml) | toYaml -}}
{{- end -}}

{{/* The metadata of a resource. Arguments: root, name, component (may be left out), labels, annotations. */}}
{{- define "civilhub.metadata" -}}
name: {{ .name | quote }}
namespace: {{ .root.Release.Namespace | quote }}
labels:
  {{- merge (dict) (.labels | default dict) (include "civilhub.labels" .root | fromYaml) | toYaml | nindent 2 }}
  {{- with .component }}
  app.kubernetes.io/component: {{ . }}
  {{- end }}
{{- with merge (dict) (.annotations | default dict) (.root.Values.commonAnnotations | default dict) }}
annotations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{- define "civilhub.image" -}}
{{- $registry := default (.Values.image.registry | default "") (dig "imageRegistry" "" .Values.global) -}}
{{- $path := ternary (printf "%s/%s" $registry .Values.image.repository) .Values.image.repository (ne $registry "") -}}
{{- if .Values.image.digest -}}
{{- printf "%s@%s" $path .Values.image.digest -}}
{{- else -}}
{{- printf "%s:%s" $path (default .Chart.AppVersion .Values.image.tag) -}}
{{- end -}}
{{- end -}}

{{- define "civilhub.serviceAccount" -}}
{{- if .Values.serviceAccount.create -}}
{{- default (include "civilhub.fullname" .) .Values.serviceAccount.name -}}
{{- else -}}
{{- default "default" .Values.serviceAccount.name -}}
{{- end -}}
{{- end -}}

{{/* The name of the broker that the chart makes: a RabbitmqCluster, or the bundled server. */}}
{{- define "civilhub.broker" -}}
{{- include "civilhub.service" (dict "root" . "suffix" "rabbitmq") -}}
{{- end -}}

{{- define "civilhub.configText" -}}
{{- default (.Files.Get "files/civilhub.toml") .Values.configuration.file -}}
{{- end -}}

{{/* The Secret of `tls.listen` if pods of this role have that address, else nothing. Arguments: root, role. */}}
{{- define "civilhub.secured" -}}
{{- if eq .role "api" }}{{ (.root.Values.api.tls | default dict).existingSecret | default "" }}{{ end -}}
{{- end -}}

{{/* Pods of a role that run at once at least: 1 means that it must not be counted on while it is replaced. */}}
{{- define "civilhub.fewest" -}}
{{- $values := index .root.Values .role | default dict -}}
{{- if ne (dig "autoscaling" "kind" "none" $values) "none" -}}{{ $values.autoscaling.minReplicas }}
{{- else -}}{{ $values.replicas }}
{{- end -}}
{{- end -}}

{{/* A selector of pods of this release: all of them, of one component, or of several (`components`). */}}
{{- define "civilhub.pods" -}}
matchLabels:
  {{- include "civilhub.selector" .root | nindent 2 }}
  {{- with .component }}
  app.kubernetes.io/component: {{ . }}
  {{- end }}
{{- with .components }}
matchExpressions:
  - {key: app.kubernetes.io/component, operator: In, values: {{ toJson . }}}
{{- end }}
{{- end -}}
