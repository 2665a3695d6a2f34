{{/* What the schema cannot say. All faults at once, each with the key and what to do. */}}

{{- define "civilhub.validate" -}}
{{- $faults := list -}}
{{- if eq (toString .Values.enabled) "false" -}}
{{- $faults = append $faults "`enabled` is false, but nothing leaves this chart out: give the dependency in Chart.yaml `condition: civilhub.enabled`" -}}
{{- end -}}
{{- /* Not renamed: Kubernetes may take such names from 1.34 on, and then has volumes under them. To `helm template` all is an installation. */ -}}
{{- if and .Release.IsInstall (semverCompare "<1.34.0-0" .Capabilities.KubeVersion.Version) (not .Values.fullnameOverride) (regexMatch "^[0-9]" .Release.Name) -}}
{{- $faults = append $faults "the name of the release begins with a digit, which Kubernetes before 1.34 refuses for a Service: choose another, or set `fullnameOverride`" -}}
{{- end -}}
{{- if not .Values.sandbox.enabled -}}
{{- $hasDatabase := include "civilhub.isBundled" (dict "root" . "server" "postgresql") -}}
{{- $hasBroker := include "civilhub.isBundled" (dict "root" . "server" "rabbitmq") -}}
{{- if not (or $hasDatabase .Values.store.existingSecret.name) -}}
{{- $faults = append $faults "`store.existingSecret.name` is missing: the Secret that holds the address of PostgreSQL; or set `postgresql.enabled` for an evaluation" -}}
{{- else if and $hasDatabase .Values.store.existingSecret.name -}}
{{- $faults = append $faults "`postgresql.enabled` and `store.existingSecret.name` name two databases: remove one" -}}
{{- end -}}
{{- $hasOwnBroker := or (eq .Values.rabbitmq.mode "operator") .Values.rabbitmq.existingSecret.name -}}
{{- if not (or $hasBroker $hasOwnBroker) -}}
{{- $faults = append $faults "`rabbitmq.existingSecret.name` is missing: the Secret that holds the address of the broker; or set `rabbitmq.mode` to operator, or `rabbitmq.enabled` for an evaluation" -}}
{{- else if and $hasBroker $hasOwnBroker -}}
{{- $faults = append $faults "`rabbitmq.enabled` adds a second broker beside `rabbitmq.mode` or `rabbitmq.existingSecret.name`: remove one" -}}
{{- end -}}
{{- if not (or $hasDatabase .Values.keys.existingSecret.name) -}}
{{- $faults = append $faults "`keys.existingSecret.name` is missing: the Secret that holds keys.toml" -}}
{{- end -}}
{{- if not (or $hasDatabase .Values.systems) -}}
{{- $faults = append $faults "`systems` is empty: name at least one legacy system, or the hub would look for all of them" -}}
{{- end -}}
{{- end -}}
{{- $faults = concat $faults (include "civilhub.validate.lists" . | fromJsonArray) -}}
{{- $faults = concat $faults (include "civilhub.validate.texts" . | fromJsonArray) -}}
{{- $faults = concat $faults (include "civilhub.validate.numbers" . | fromJsonArray) -}}
{{- $faults = concat $faults (include "civilhub.validate.hosts" . | fromJsonArray) -}}
{{- if $faults -}}
{{- fail (printf "\n\nthe values of civilhub have %d fault(s):\n  - %s\n" (len $faults) (join "\n  - " $faults)) -}}
{{- end -}}
{{- end -}}

{{/* Who is served from outside: partners and officers, each by a host with TLS that is not the other's. */}}
{{- define "civilhub.validate.hosts" -}}
{{- $faults := list -}}
{{- $partners := list -}}
{{- $officers := dict -}}
{{- range $kind := list "ingress" "httpRoute" -}}
{{- $way := index $.Values $kind | default dict -}}
{{- $console := $way.console | default dict -}}
{{- if $way.enabled -}}
{{- $needed := ternary (list "host" "tlsSecret") (list "host" "parentRefs") (eq $kind "ingress") -}}
{{- range $key := $needed -}}
{{- if and (not (index $way $key)) (or $way.host (not $console.host) (eq $key "parentRefs")) -}}
{{- $faults = append $faults (printf "`%s.%s` is missing: partners are served by TLS only" $kind $key) -}}
{{- end -}}
{{- end -}}
{{- if and (eq $kind "ingress") $console.host (not $console.tlsSecret) -}}
{{- $faults = append $faults "`ingress.console.tlsSecret` is missing: officers are served by TLS only" -}}
{{- end -}}
{{- $partners = append $partners $way.host -}}
{{- $_ := set $officers $kind ($console.host | default "") -}}
{{- end -}}
{{- end -}}
{{- range $kind, $host := $officers -}}
{{- if and $host (has $host $partners) -}}
{{- $faults = append $faults (printf "`%s.console.host` is the partners' host: the console needs one of its own, or its login is open to them" $kind) -}}
{{- end -}}
{{- end -}}
{{- toJson $faults -}}
{{- end -}}

{{- define "civilhub.validate.lists" -}}
{{- $faults := list -}}
{{- /* The adapters' pod has the variables of all systems and partners, and of two with one name the last would count for both. */ -}}
{{- $variables := dict -}}
{{- range $list := list "systems" "partners" -}}
{{- $seen := list -}}
{{- range $index, $entry := include (printf "civilhub.%s" $list) $ | fromJsonArray -}}
{{- $where := printf "`%s[%d]` (%s)" $list $index $entry.slug -}}
{{- if has $entry.slug $seen -}}
{{- $faults = append $faults (printf "%s is there twice" $where) -}}
{{- end -}}
{{- $seen = append $seen $entry.slug -}}
{{- $credentials := $entry.credentials | default dict -}}
{{- if and (or $credentials.env $credentials.files) (not $credentials.existingSecret) -}}
{{- $faults = append $faults (printf "%s: `credentials.existingSecret` is missing" $where) -}}
{{- end -}}
{{- range $variable, $key := $credentials.env -}}
{{- $source := printf "%v/%v" $credentials.existingSecret $key -}}
{{- if ne (get $variables $variable | default $source) $source -}}
{{- $faults = append $faults (printf "%s: an earlier entry takes the variable %s from another Secret or key: give each a name of its own" $where $variable) -}}
{{- end -}}
{{- $_ := set $variables $variable $source -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- range $index, $entry := .Values.systems -}}
{{- if hasKey $entry "adapter" -}}
{{- if eq (empty $entry.adapter.files) (empty $entry.adapter.existingConfigMap) -}}
{{- $faults = append $faults (printf "`systems[%d].adapter` (%s): give either `files` or `existingConfigMap`" $index $entry.slug) -}}
{{- else if and $entry.adapter.files (not (hasKey $entry.adapter.files "adapter.toml")) -}}
{{- $faults = append $faults (printf "`systems[%d].adapter.files` (%s): there is no adapter.toml" $index $entry.slug) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- $image := eq .Values.partnerFiles "image" -}}
{{- range $index, $entry := include "civilhub.partners" . | fromJsonArray -}}
{{- if and $image (or $entry.file $entry.existingConfigMap) -}}
{{- $faults = append $faults (printf "`partners[%d]` (%s): with `partnerFiles: image` the file comes from the image; leave `file` and `existingConfigMap` out" $index $entry.slug) -}}
{{- else if and (not $image) (eq (empty $entry.file) (empty $entry.existingConfigMap)) -}}
{{- $faults = append $faults (printf "`partners[%d]` (%s): give either `file` or `existingConfigMap`" $index $entry.slug) -}}
{{- end -}}
{{- end -}}
{{- toJson $faults -}}
{{- end -}}

{{/* Secrets in texts that become ConfigMaps. The text itself is not repeated. */}}
{{- define "civilhub.validate.texts" -}}
{{- $faults := list -}}
{{- $texts := dict "configuration.file" .Values.configuration.file "rabbitmq.operator.additionalConfig" .Values.rabbitmq.operator.additionalConfig -}}
{{- range $index, $entry := include "civilhub.partners" . | fromJsonArray -}}
{{- $_ := set $texts (printf "partners[%d].file" $index) ($entry.file | default "") -}}
{{- end -}}
{{- range $index, $entry := .Values.systems -}}
{{- range $name, $text := ($entry.adapter | default dict).files -}}
{{- $_ := set $texts (printf "systems[%d].adapter.files.%s" $index $name) $text -}}
{{- end -}}
{{- end -}}
{{- $_ := set $texts "rabbitmq.config" .Values.rabbitmq.config -}}
{{- $_ := set $texts "extraEnv" (toJson .Values.extraEnv) -}}
{{- range $role := list "adapters" "router" "supervision" "deliver" "exchange" "api" -}}
{{- $_ := set $texts (printf "%s.extraEnv" $role) (toJson (index $.Values $role | default dict).extraEnv) -}}
{{- end -}}
{{- range $place, $whole := $texts -}}
{{- /* Names of variables and hashes of tokens are no secrets, nor is the example in the comments of config/civilhub.toml. */ -}}
{{- $text := regexReplaceAll "[$][{(][A-Za-z0-9_]+[)}]|sha256:[0-9a-fA-F]{64}|://user:password@" ($whole | default "") "" -}}
{{- if regexMatch "[a-z][a-z0-9+]*://[^\\s/:@\"']*:[^\\s/@\"']+@" $text -}}
{{- $faults = append $faults (printf "`%s` holds an address with a password: put it into a Secret" $place) -}}
{{- end -}}
{{- if regexMatch "wh(sec|sk)_[A-Za-z0-9+/=]{16,}|PRIVATE KEY-----|(?m)^\\s*(hmac|aes|sm4|ledger)\\s*=\\s*\"[0-9a-fA-F]{32,64}\"" $text -}}
{{- $faults = append $faults (printf "`%s` holds a key: put it into a Secret and mount it as a file" $place) -}}
{{- else if and (not (hasSuffix ".vrl" $place)) (regexMatch "(?mi)(^|[\\s{,])[a-z0-9_.]*(secret|secret_access_key|token|password)\\s*=\\s*[\"']+[^\"'\\s]|[;?&](pwd|password)=[{]?[^;&\"'\\s{}]|(secret|secret_access_key|token|password)\",\"value\":\"[^\"/\\s][^\"\\s]*\"" $text) -}}
{{- $faults = append $faults (printf "`%s` holds a secret, token or password: put it into a Secret, and name its file or its variable as ${NAME}" $place) -}}
{{- end -}}
{{- end -}}
{{- toJson $faults -}}
{{- end -}}

{{- define "civilhub.validate.numbers" -}}
{{- $faults := list -}}
{{- $drain := .Values.drain -}}
{{- if lt (int $drain.gracePeriodSeconds) (add 30 $drain.preStopSeconds | int) -}}
{{- $faults = append $faults (printf "`drain.gracePeriodSeconds` is %d: the pod would be killed while it drains; at least %d" (int $drain.gracePeriodSeconds) (add 30 $drain.preStopSeconds)) -}}
{{- end -}}
{{- range $role := list "router" "api" -}}
{{- $scaling := (index $.Values $role).autoscaling -}}
{{- if and (ne $scaling.kind "none") (gt (int $scaling.minReplicas) (int $scaling.maxReplicas)) -}}
{{- $faults = append $faults (printf "`%s.autoscaling.minReplicas` is above maxReplicas" $role) -}}
{{- end -}}
{{- end -}}
{{- with .Values.router.autoscaling -}}
{{- if and (eq .kind "keda") (not .prometheusAddress) -}}
{{- $faults = append $faults "`router.autoscaling.prometheusAddress` is missing: KEDA asks Prometheus for the age of the oldest message" -}}
{{- end -}}
{{- if and (eq .kind "hpa") (not .externalMetric) (eq (int .cpuPercent) 0) -}}
{{- $faults = append $faults "`router.autoscaling`: with neither `externalMetric` nor `cpuPercent` there is nothing to scale by" -}}
{{- end -}}
{{- end -}}
{{- if and (gt (int .Values.adapters.replicas) 1) (eq (include "civilhub.inboxAlone" .) "true") -}}
{{- $faults = append $faults "`adapters.replicas` is above 1, but only one pod can mount the drop folders: add ReadWriteMany to `adapters.inbox.accessModes`, or name such a claim as `existingClaim`" -}}
{{- end -}}
{{- if and (gt (int .Values.deliver.replicas) 1) (eq (include "civilhub.lakeAlone" .) "true") -}}
{{- $faults = append $faults "`deliver.replicas` is above 1, but only one pod can mount the lake: add ReadWriteMany to `deliver.lake.accessModes`; once installed, copy it to such a claim and name that as `existingClaim`" -}}
{{- end -}}
{{- if mod .Values.rabbitmq.operator.replicas 2 | eq 0 -}}
{{- $faults = append $faults "`rabbitmq.operator.replicas` is even: a majority needs an odd number of nodes" -}}
{{- end -}}
{{- toJson $faults -}}
{{- end -}}
