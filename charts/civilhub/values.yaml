# Values of civilhub. The comments that begin with `# --` make the table of README.md (scripts/chart/chart_readme.py).
# Unknown keys are refused by name; only `global`, annotations and parts of a pod spec are free.
# No value is a secret. Credentials come from your Secrets, or are generated for the bundled servers.

# -- For a chart that has this one as a dependency with `condition: civilhub.enabled`.
enabled: true
# -- `global.imageRegistry` and `global.imagePullSecrets` are used if they are set.
global: {}
# -- Replaces the chart's name in names and labels.
nameOverride: ""
# -- Replaces the release and chart name in all resource names. Needed if the release name starts with a digit.
fullnameOverride: ""

# -- Scales every role to 0 and stops autoscaling, for example during a restore. An HPA does not restart pods that you scaled to 0
# by hand.
suspend: false

# -- Listen on IPv6 as well as IPv4. Needed if a pod's primary address is IPv6, and fails on nodes without IPv6.
ipv6: false

image:
  # -- Registry in front of the repository, without a slash at its end. Empty: the cluster's default.
  registry: ""
  # -- Repository of the image.
  repository: civilhub
  # -- Tag. Empty: the chart's appVersion.
  tag: ""
  # -- Digest such as `sha256:…`; wins over the tag.
  digest: ""
  # -- `IfNotPresent`, `Always` or `Never`.
  pullPolicy: IfNotPresent
  # -- Names of pull Secrets.
  pullSecrets: []

# -- Node selector of every pod. A role's own value replaces it, as with `tolerations`, `affinity` and `priorityClassName`.
nodeSelector: {}
# -- Tolerations of every pod. Set them here if all nodes are tainted, because a role's do not apply to the migration and `helm
# test`.
tolerations: []
# -- Affinity of every pod.
affinity: {}
# -- Priority class of every pod.
priorityClassName: ""

sandbox:
  # -- Deploy one isolated demo pod with fictional people instead of the roles. It needs no broker, database or Secret.
  enabled: false
  # -- Persons of the simulated province.
  persons: 2000
  # -- The same seed makes the same province.
  seed: 1
  # -- Run `civilhub partner sandbox` for this partner, such as `bank-icbc`, instead of the demo.
  partner: ""
  # -- Public key of that partner, as `civilhub partner keygen` prints it.
  publicKey: ""
  # -- Memory and CPU of the sandbox.
  resources:
    requests: {cpu: 250m, memory: 512Mi}
    limits: {memory: 1Gi}

configuration:
  # -- The whole configuration file (`--set-file configuration.file=hub.toml`). The default is files/civilhub.toml. It must not
  # contain passwords.
  file: ""
  # -- A ConfigMap with the key `civilhub.toml`, instead of the text.
  existingConfigMap: ""

# Your own files, as file name to text, such as `--set-file 'files.codes.shelter_kind\.csv=shelter_kind.csv'`. They add to the built-in ones.
files:
  # -- JSON Schemas, named `<dataset>/v<n>.json`.
  schemas: {}
  # -- Code lists, named `<list>.csv`.
  codes: {}
  # -- Supervision rules, named `<rule>.toml`.
  rules: {}
  # -- Policies, such as `medical-aid.json` and `added-divisions.csv`.
  policies: {}
  # -- Workday calendars, named `<year>.toml`.
  workdays: {}

postgresql:
  # -- Run one PostgreSQL pod for evaluation, without replication or backups. The chart then also generates the hub's keys, and reads the `hotline` system unless `systems` names others.
  enabled: false
  # -- The official image, or a mirror of it.
  image: postgres:18
  storage:
    # -- Size of its volume, which stays after an uninstall.
    size: 10Gi
    # -- Storage class. Empty: the cluster's default.
    className: ""
  # -- Memory and CPU.
  resources:
    requests: {cpu: 250m, memory: 512Mi}
    limits: {memory: 2Gi}

store:
  existingSecret:
    # -- Secret that holds the URL of PostgreSQL. Required unless `postgresql.enabled` is set.
    name: ""
    # -- Key of the URL, such as `postgres://user:password@host1:5432,host2:5432/database`. For TLS, add
    # `?sslmode=verify-full&sslrootcert=/run/secrets/civilhub/store/ca.crt`.
    urlKey: url
  tls:
    # -- Secret with certificates for the connection, mounted in `/run/secrets/civilhub/store`. Empty: none.
    existingSecret: ""
    # -- Key of the CA certificate, which is mounted as `ca.crt`.
    caKey: ca.crt
    # -- Key of a client certificate; the file is `tls.crt` (`sslcert=` in the address). Empty: none.
    certificateKey: ""
    # -- Key of the client's private key; the file is `tls.key` (`sslkey=` in the address). Empty: none.
    privateKeyKey: ""

rabbitmq:
  # -- Run one RabbitMQ pod for evaluation, instead of using `mode`.
  enabled: false
  # -- The official image for that pod, or a mirror of it.
  image: rabbitmq:4.2
  storage:
    # -- Size of its volume, which stays after an uninstall.
    size: 5Gi
    # -- Storage class. Empty: the cluster's default.
    className: ""
  # -- Its memory and CPU.
  resources:
    requests: {cpu: 250m, memory: 512Mi}
    limits: {memory: 1Gi}
  # -- Its lines of rabbitmq.conf. Keep the memory alarm at 60 % of the limit.
  config: |
    vm_memory_high_watermark.absolute = 600MiB
    raft.wal_max_size_bytes = 67108864
  # -- `existing` uses the broker in `existingSecret`. `operator` creates a RabbitmqCluster, and uses its default user.
  mode: existing
  existingSecret:
    # -- Secret that holds the address of the broker. Needed in mode `existing`.
    name: ""
    # -- Key of the URL, such as `amqp://user:password@host1:5672,host2:5672/vhost`. For `amqps://` with a private CA, add
    # `?cacertfile=/path`.
    urlKey: url
  operator:
    # -- Nodes of the cluster; an odd number.
    replicas: 3
    # -- Image of RabbitMQ. Empty: the operator's default. The hub is for 3.10 to 4.x.
    image: ""
    # -- Names of pull Secrets for that image.
    pullSecrets: []
    storage:
      # -- Size of each node's volume.
      size: 20Gi
      # -- Storage class. Empty: the cluster's default.
      className: ""
    # -- Memory and CPU of a node.
    resources:
      requests: {cpu: "1", memory: 2Gi}
      limits: {memory: 2Gi}
    # -- More lines of rabbitmq.conf. A node needs three to four times the size of the Raft log below its memory alarm.
    additionalConfig: |
      cluster_partition_handling = pause_minority
      disk_free_limit.relative = 1.0
      raft.wal_max_size_bytes = 67108864
    # -- Keep the cluster, with what is on its queues, when the release is uninstalled.
    keep: true
    # -- Annotations of the RabbitmqCluster.
    annotations: {}
    # -- Labels of nodes.
    nodeSelector: {}
    # -- Tolerations.
    tolerations: []
    # -- Affinity, in addition to the preference for different nodes.
    affinity: {}
    # -- Priority class.
    priorityClassName: ""

keys:
  existingSecret:
    # -- Secret with `keys.toml`. Required unless `postgresql.enabled` is set. Keep a copy elsewhere, because the data cannot be
    # decrypted without it.
    name: ""
    # -- Its key.
    key: keys.toml

# -- The source systems, at least one. Each has a `slug`, and `push: true` for `http_push`. `adapter.existingConfigMap` or
# `adapter.files` supplies your own adapter. `credentials` has `existingSecret`, `env` (variable to Secret key) and `files`
# (mounted in `/run/secrets/civilhub/systems/<slug>/`). `network` has `egress` (`cidrs` and `ports`) and `ingress` (networks that
# may push).
systems: []

# -- The partners, keyed by slug, or as a list with `slug`. Each has `file` (`--set-file partners.<slug>.file=…`) or
# `existingConfigMap` (key `<slug>.toml`). `credentials` has `existingSecret`, `env` (variable to Secret key) and `files` (mounted
# in `/run/secrets/civilhub/partners/<slug>/`). `network` has `egress` (`cidrs` and `ports`) and `ingress` (networks that may call
# the API).
partners: null
# -- `values` uses the files in `partners`. `image` uses the image's `config/partners`, and takes only credentials and networks
# from `partners`.
partnerFiles: values

adapters:
  # -- Pods. They share the source systems, and need drop folders that several nodes can mount.
  replicas: 1
  # -- Memory and CPU.
  resources:
    requests: {cpu: 250m, memory: 256Mi}
    limits: {memory: 512Mi}
  inbox:
    # -- A claim of yours for the drop folders `<inbox>/<system>/`, such as a share that file servers write to.
    existingClaim: ""
    # -- Size of the claim that the chart makes otherwise.
    size: 10Gi
    # -- Storage class. Empty: the cluster's default.
    storageClassName: ""
    # -- Access modes.
    accessModes: [ReadWriteOnce]
    # -- With false, drop folders are an emptyDir, and unread files are lost with the pod.
    enabled: true
    # -- Annotations of the claim.
    annotations: {}
  # -- Annotations of the pod.
  podAnnotations: {}
  # -- Labels of nodes.
  nodeSelector: {}
  # -- Tolerations.
  tolerations: []
  # -- Affinity.
  affinity: {}
  # -- Priority class.
  priorityClassName: ""
  # -- More variables of this role, as in a container.
  extraEnv: []
  # -- More `envFrom` sources of this role.
  extraEnvFrom: []
  # -- More labels of this role's pods.
  podLabels: {}
  # -- More containers of this role.
  sidecars: []
  # -- More init containers of this role.
  initContainers: []
  # -- More volumes of this role.
  extraVolumes: []
  # -- More mounts of this role.
  extraVolumeMounts: []
  # -- Topology spread constraints of this role, instead of the common ones.
  topologySpreadConstraints: []
  # -- Fields that replace those of this role's pod security context.
  podSecurityContext: {}
  # -- Fields that replace those of this role's container security context.
  securityContext: {}

router:
  # -- Pods, without autoscaling. They share the partitions, so more than `bus.partitions` add no speed.
  replicas: 2
  # -- Memory and CPU: 500 MiB, and 350 MiB more for every million persons.
  resources:
    requests: {cpu: 500m, memory: 512Mi}
    limits: {memory: 1536Mi}
  autoscaling:
    # -- `none`, `hpa` (age by an external metric, for example of the Prometheus adapter, and CPU) or `keda` (age by a query to Prometheus).
    kind: none
    # -- Fewest pods.
    minReplicas: 2
    # -- Most pods; no more than `bus.partitions` of the configuration.
    maxReplicas: 4
    # -- Age of the oldest message of any `records.<n>` above which pods are added, in seconds.
    ageSeconds: 30
    # -- CPU target of the HPA, in percent of the request. 0 disables it.
    cpuPercent: 75
    # -- The HPA's external metric, which is the highest `civilhub_queue_oldest_seconds` of all `records.<n>`. Empty: scale by CPU
    # only.
    externalMetric: civilhub_records_oldest_seconds
    # -- Address of Prometheus (keda).
    prometheusAddress: ""
    # -- TriggerAuthentication for it (keda). Empty: none.
    triggerAuthentication: ""
    # -- Stabilisation window for scaling down, in seconds.
    scaleDownSeconds: 300
  # -- Annotations of the pods.
  podAnnotations: {}
  # -- Labels of nodes.
  nodeSelector: {}
  # -- Tolerations.
  tolerations: []
  # -- Affinity.
  affinity: {}
  # -- Priority class.
  priorityClassName: ""
  # -- More variables of this role, as in a container.
  extraEnv: []
  # -- More `envFrom` sources of this role.
  extraEnvFrom: []
  # -- More labels of this role's pods.
  podLabels: {}
  # -- More containers of this role.
  sidecars: []
  # -- More init containers of this role.
  initContainers: []
  # -- More volumes of this role.
  extraVolumes: []
  # -- More mounts of this role.
  extraVolumeMounts: []
  # -- Topology spread constraints of this role, instead of the common ones.
  topologySpreadConstraints: []
  # -- Fields that replace those of this role's pod security context.
  podSecurityContext: {}
  # -- Fields that replace those of this role's container security context.
  securityContext: {}

supervision:
  # -- Pods that check records against the supervision rules. With 0, the routers do that.
  replicas: 0
  # -- Memory and CPU.
  resources:
    requests: {cpu: 250m, memory: 256Mi}
    limits: {memory: 1Gi}
  # -- Annotations of the pods.
  podAnnotations: {}
  # -- Labels of nodes.
  nodeSelector: {}
  # -- Tolerations.
  tolerations: []
  # -- Affinity.
  affinity: {}
  # -- Priority class.
  priorityClassName: ""
  # -- More variables of this role, as in a container.
  extraEnv: []
  # -- More `envFrom` sources of this role.
  extraEnvFrom: []
  # -- More labels of this role's pods.
  podLabels: {}
  # -- More containers of this role.
  sidecars: []
  # -- More init containers of this role.
  initContainers: []
  # -- More volumes of this role.
  extraVolumes: []
  # -- More mounts of this role.
  extraVolumeMounts: []
  # -- Topology spread constraints of this role, instead of the common ones.
  topologySpreadConstraints: []
  # -- Fields that replace those of this role's pod security context.
  podSecurityContext: {}
  # -- Fields that replace those of this role's container security context.
  securityContext: {}

deliver:
  # -- Pods. They share the partners, and need a lake that several nodes can mount.
  replicas: 1
  # -- Memory and CPU.
  resources:
    requests: {cpu: 250m, memory: 256Mi}
    limits: {memory: 512Mi}
  lake:
    # -- A claim of yours for the Delta tables.
    existingClaim: ""
    # -- Size of the claim that the chart makes otherwise.
    size: 100Gi
    # -- Storage class. Empty: the cluster's default.
    storageClassName: ""
    # -- Access modes; ReadWriteMany for readers in other pods that run as the hub's user.
    accessModes: [ReadWriteOnce]
    # -- false: an emptyDir, for hubs without a partner of kind `lake`.
    enabled: true
    # -- Annotations of the claim.
    annotations: {}
  # -- Annotations of the pods.
  podAnnotations: {}
  # -- Labels of nodes.
  nodeSelector: {}
  # -- Tolerations.
  tolerations: []
  # -- Affinity.
  affinity: {}
  # -- Priority class.
  priorityClassName: ""
  # -- More variables of this role, as in a container.
  extraEnv: []
  # -- More `envFrom` sources of this role.
  extraEnvFrom: []
  # -- More labels of this role's pods.
  podLabels: {}
  # -- More containers of this role.
  sidecars: []
  # -- More init containers of this role.
  initContainers: []
  # -- More volumes of this role.
  extraVolumes: []
  # -- More mounts of this role.
  extraVolumeMounts: []
  # -- Topology spread constraints of this role, instead of the common ones.
  topologySpreadConstraints: []
  # -- Fields that replace those of this role's pod security context.
  podSecurityContext: {}
  # -- Fields that replace those of this role's container security context.
  securityContext: {}

exchange:
  # -- Verification and the other exchanges.
  enabled: true
  # -- Pods. They share the banks and the other providers.
  replicas: 1
  # -- Memory and CPU.
  resources:
    requests: {cpu: 100m, memory: 128Mi}
    limits: {memory: 512Mi}
  # -- Annotations of the pod.
  podAnnotations: {}
  # -- Labels of nodes.
  nodeSelector: {}
  # -- Tolerations.
  tolerations: []
  # -- Affinity.
  affinity: {}
  # -- Priority class.
  priorityClassName: ""
  # -- More variables of this role, as in a container.
  extraEnv: []
  # -- More `envFrom` sources of this role.
  extraEnvFrom: []
  # -- More labels of this role's pods.
  podLabels: {}
  # -- More containers of this role.
  sidecars: []
  # -- More init containers of this role.
  initContainers: []
  # -- More volumes of this role.
  extraVolumes: []
  # -- More mounts of this role.
  extraVolumeMounts: []
  # -- Topology spread constraints of this role, instead of the common ones.
  topologySpreadConstraints: []
  # -- Fields that replace those of this role's pod security context.
  podSecurityContext: {}
  # -- Fields that replace those of this role's container security context.
  securityContext: {}

api:
  # -- Pods, without autoscaling.
  replicas: 2
  # -- Memory and CPU.
  resources:
    requests: {cpu: 100m, memory: 128Mi}
    limits: {memory: 512Mi}
  autoscaling:
    # -- `none` or `hpa` (CPU).
    kind: none
    # -- Fewest pods.
    minReplicas: 2
    # -- Most pods.
    maxReplicas: 6
    # -- Share of the CPU request above which pods are added, in percent.
    cpuPercent: 75
    # -- Stabilisation window for scaling down, in seconds.
    scaleDownSeconds: 300
  service:
    # -- `ClusterIP`, `NodePort` or `LoadBalancer`.
    type: ClusterIP
    # -- Port of the Service.
    port: 80
    # -- Annotations of the Service.
    annotations: {}
  tls:
    # -- Secret of type kubernetes.io/tls for `tls.listen`: a Service of its own for hospitals and partners with client certificates, open to `partners[].network.ingress`. Empty: none.
    existingSecret: ""
    # -- Key of the CAs for client certificates. Empty: no certificate is requested.
    clientCaKey: ""
    # -- `LoadBalancer`, `NodePort` or `ClusterIP`. The Service must pass TLS through, and keep the client's address.
    serviceType: LoadBalancer
    # -- Networks that a `LoadBalancer` lets through, if it supports that. Empty: all; the network policies hold either way.
    loadBalancerSourceRanges: []
    # -- Its port.
    port: 443
    # -- Its annotations.
    annotations: {}
  # -- Annotations of the pods.
  podAnnotations: {}
  # -- Labels of nodes.
  nodeSelector: {}
  # -- Tolerations.
  tolerations: []
  # -- Affinity.
  affinity: {}
  # -- Priority class.
  priorityClassName: ""
  # -- More variables of this role, as in a container.
  extraEnv: []
  # -- More `envFrom` sources of this role.
  extraEnvFrom: []
  # -- More labels of this role's pods.
  podLabels: {}
  # -- More containers of this role.
  sidecars: []
  # -- More init containers of this role.
  initContainers: []
  # -- More volumes of this role.
  extraVolumes: []
  # -- More mounts of this role.
  extraVolumeMounts: []
  # -- Topology spread constraints of this role, instead of the common ones.
  topologySpreadConstraints: []
  # -- Fields that replace those of this role's pod security context.
  podSecurityContext: {}
  # -- Fields that replace those of this role's container security context.
  securityContext: {}

ingress:
  # -- Create a TLS Ingress for partners and pushing systems, and a separate one for the console.
  enabled: false
  # -- Class of the controller. Empty: the cluster's default.
  className: ""
  # -- Name of the host for partners and pushing systems. Needed when enabled, unless only the console is served.
  host: ""
  # -- Secret of type kubernetes.io/tls. Required with `host`.
  tlsSecret: ""
  # -- NGINX's body size limit. Partners upload files of up to 8 MiB.
  bodySize: 9m
  # -- Paths that are routed to the API role, also by `httpRoute`. They exclude the status page, `/metrics` and the console.
  apiPaths:
    - /notices
    - /portal
    - /soap
    - /v1/aid
    - /v1/answers
    - /v1/authorisations
    - /v1/batches
    - /v1/bills
    - /v1/deliveries
    - /v1/disasters
    - /v1/disclosures
    - /v1/disputes
    - /v1/docs
    - /v1/endpoints
    - /v1/events
    - /v1/files
    - /v1/keys
    - /v1/mailbox
    - /v1/matters
    - /v1/meta
    - /v1/openapi.json
    - /v1/queries
    - /v1/requests
    - /v1/sandbox
    - /v1/schemas
    - /v1/service-requests
  # -- Paths that are routed to the adapters role, which receives pushed records.
  intakePaths: [/in]
  # -- Annotations of the Ingress.
  annotations: {}
  console:
    # -- Name of a host of its own for the console, `https://<host>/console`. Empty: it is reached from inside only.
    host: ""
    # -- Secret of type kubernetes.io/tls. Required with `console.host`.
    tlsSecret: ""
    # -- Class of its controller, where the officers' network has another one. Empty: as above.
    className: ""
    # -- Annotations of its Ingress.
    annotations: {}

httpRoute:
  # -- Create Gateway API routes, with or without the Ingress. Allow the Gateway's namespace in `networkPolicy.ingressController`.
  enabled: false
  # -- Listeners with TLS: each with `name` and `sectionName`, and the Gateway's `namespace`. Needed when enabled.
  parentRefs: []
  # -- Name of the host for partners and pushing systems; its paths are those of `ingress`. Needed when enabled, unless only the console is served.
  host: ""
  # -- Request timeout of every route. Envoy's default of 15 s ends long polls and exports. Needs Gateway API 1.2. Empty: not set.
  timeout: 300s
  # -- Remove `X-Request-Id` from pushed requests, because Envoy replaces it. The hub then recognises a repeated push by its body. Set false if the gateway preserves the header.
  removeRequestId: true
  # -- Annotations of the HTTPRoutes.
  annotations: {}
  console:
    # -- Name of a host of its own for the console. Empty: it is reached from inside only.
    host: ""
    # -- Its listeners. Empty: as above.
    parentRefs: []

networkPolicy:
  # -- Default deny in both directions for all pods of the release, opened for what is named here, in `systems` and in `partners`.
  enabled: true
  # -- Peers that answer DNS, as in a NetworkPolicy, on port 53 or 5353; by default those of Kubernetes and of OpenShift.
  dns:
    - namespaceSelector:
        matchLabels: {kubernetes.io/metadata.name: kube-system}
    - namespaceSelector:
        matchLabels: {kubernetes.io/metadata.name: openshift-dns}
  store:
    # -- Peers that are the database; by default any pod of the same namespace.
    to:
      - podSelector: {}
    # -- Its port.
    port: 5432
  bus:
    # -- Peers that are the broker in mode `existing`; by default any pod of the same namespace.
    to:
      - podSelector: {}
    # -- Its port; 5671 for TLS.
    port: 5672
  # -- Peers that may call the API and the intake from inside the cluster: the ingress controller.
  ingressController:
    - namespaceSelector:
        matchLabels: {kubernetes.io/metadata.name: ingress-nginx}
  # -- Peers that are the RabbitMQ operator. It calls the broker's management port.
  rabbitmqOperator:
    - namespaceSelector:
        matchLabels: {kubernetes.io/metadata.name: rabbitmq-system}
  # -- Peers that may read `/metrics`.
  monitoring:
    - namespaceSelector:
        matchLabels: {kubernetes.io/metadata.name: monitoring}
  traces:
    # -- Peers that collect traces (OTLP). Empty: the network is not open for traces.
    to: []
    # -- Their port.
    port: 4318
  # -- More policies' egress rules for all pods of the release, as in a NetworkPolicy.
  extraEgress: []

drain:
  # -- Delay before SIGTERM, so that load balancers remove the pod. Needs Kubernetes 1.30.
  preStopSeconds: 5
  # -- Termination grace period. It must exceed `preStopSeconds` by 30 s, which the hub needs to finish its batches.
  gracePeriodSeconds: 45

probes:
  # -- Seconds a starting pod may take before it is restarted: for a broker or database that comes up later.
  startupSeconds: 300
  # -- Seconds between probes.
  periodSeconds: 10
  # -- Probe timeout. `/readyz` waits up to 2 s for the database and broker.
  timeoutSeconds: 5
  # -- Failed probes before a pod is restarted or marked unready.
  failureThreshold: 3

topologySpread:
  # -- `ScheduleAnyway` or `DoNotSchedule`, between nodes.
  hosts: ScheduleAnyway
  # -- The same between zones. Empty: zones are ignored.
  zones: ScheduleAnyway

podDisruptionBudget:
  # -- For every role with more than one pod.
  enabled: true
  # -- Pods of a role that may be unavailable at once.
  maxUnavailable: 1

migration:
  # -- Timeout of the pre-upgrade migration. The upgrade fails after it.
  deadlineSeconds: 900
  # -- Annotations of the Job beside Helm's own.
  annotations: {}

security:
  # -- User and group of all pods but the broker's, which its operator chooses; null where the platform chooses one, as OpenShift does.
  runAsUser: 10001
  # -- Group that owns mounted volumes; null as above.
  fsGroup: 10001

# -- Fields that replace those of the security context of the hub's pods.
podSecurityContext: {}
# -- Fields that replace those of the security context of the hub's containers.
securityContext: {}

serviceAccount:
  # -- Create a service account without permissions or a mounted token. The migration gets a separate one.
  create: true
  # -- Its name. Empty: made from the release's, or `default` when none is created.
  name: ""
  # -- Annotations of the account.
  annotations: {}

serviceMonitor:
  # -- For the Prometheus operator.
  enabled: false
  # -- Scrape interval.
  intervalSeconds: 15
  # -- Labels for Prometheus's selector.
  labels: {}
  # -- Annotations of the ServiceMonitor.
  annotations: {}

prometheusRule:
  # -- The alerts of files/civilhub.rules.yaml, for the Prometheus operator.
  enabled: false
  # -- Where the runbooks are, instead of `docs/alerts.md` in the alerts' links. Empty: as in the file.
  runbookUrl: ""
  # -- Labels for Prometheus's selector.
  labels: {}
  # -- Annotations of the PrometheusRule.
  annotations: {}

dashboard:
  # -- A ConfigMap with the dashboard, for Grafana's sidecar.
  enabled: false
  # -- Labels for the sidecar's selector.
  labels: {grafana_dashboard: "1"}
  # -- Annotations of the ConfigMap, such as the sidecar's folder.
  annotations: {}

# -- Labels of every resource and pod.
commonLabels: {}
# -- Labels of every pod.
podLabels: {}
# -- More `envFrom` sources of the roles and `helm test`.
extraEnvFrom: []
# -- More containers in the pod of every role.
sidecars: []
# -- Init containers of every role. They run before the chart's own.
initContainers: []
# -- Topology spread constraints of every role, instead of those of `topologySpread`. The default `labelSelector` is the role's pods.
topologySpreadConstraints: []
# -- Annotations of every resource.
commonAnnotations: {}
# -- More variables of the roles, the sandbox and `helm test`. The migration gets only the database URL.
extraEnv: []
# -- More volumes of the same pods. Put database certificates in `store.tls`, which the migration also mounts.
extraVolumes: []
# -- Mounts of `extraVolumes`.
extraVolumeMounts: []
# -- More manifests. Strings are passed through `tpl`.
extraObjects: []
