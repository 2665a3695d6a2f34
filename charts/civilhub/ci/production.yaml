# A province: everything twice where it may be, scaled by KEDA, watched, opened only for whom it names.
image:
  registry: registry.example
  repository: civil-affairs/civilhub
  digest: sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
  pullSecrets: [registry-pull]
configuration:
  file: |
    [bus]
    prefetch = 1024

    [router]
    batch = 512

    [lake]
    batch = 4096

    [log]
    level = "info"
    format = "json"
store: {existingSecret: {name: civilhub-store, urlKey: url}}
rabbitmq: {mode: existing, existingSecret: {name: civilhub-bus, urlKey: url}}
keys: {existingSecret: {name: civilhub-keys, key: keys.toml}}
systems:
  - slug: funeral
  - slug: fund-payment
  - slug: urban-dibao
    credentials:
      existingSecret: source-urban-dibao
      env: {URBAN_DIBAO_URL: url}
    network:
      egress: [{cidrs: [10.2.4.17/32], ports: [1521, 3306]}]
  - slug: assist-hall
    credentials:
      existingSecret: source-assist-hall
      env: {ASSIST_HALL_URL: url, ASSIST_HALL_TOKEN: token}
    network:
      egress: [{cidrs: [10.2.7.0/28], ports: [443]}]
  - slug: disaster-report
    push: true
    credentials:
      existingSecret: source-disaster-report
      env: {DISASTER_REPORT_SECRET: secret}
    network:
      ingress: [10.2.9.0/24]
partners:
  - slug: bigdata-platform
    file: |
      slug = "bigdata-platform"
      name = "吉林民政大数据平台"

      [transport]
      kind = "lake"

      [[agreement]]
      id = "bdp-funeral-record"
      dataset = "funeral-record"
      purpose = "statistics"
      legal_basis = "吉民发〔2017〕35号 大数据平台建设方案"
      valid_from = "2017-07-01"
      valid_to = "2027-12-31"
      divisions = ["22"]
      key = ["cremation_no"]
      [agreement.fields]
      cremation_no = "plain"

      [[agreement]]
      id = "bdp-person"
      dataset = "person"
      purpose = "statistics"
      legal_basis = "吉民发〔2017〕35号 大数据平台建设方案"
      valid_from = "2017-07-01"
      valid_to = "2027-12-31"
      divisions = ["22"]
      key = ["person_key"]
      [agreement.fields]
      person_key = "plain"

      [[agreement]]
      id = "bdp-household"
      dataset = "household"
      purpose = "statistics"
      legal_basis = "吉民发〔2017〕35号 大数据平台建设方案"
      valid_from = "2017-07-01"
      valid_to = "2027-12-31"
      divisions = ["22"]
      key = ["household_ref"]
      [agreement.fields]
      household_ref = "plain"

      [[agreement]]
      id = "bdp-assistance-case"
      dataset = "assistance-case"
      purpose = "statistics"
      legal_basis = "吉民发〔2017〕35号 大数据平台建设方案"
      valid_from = "2017-07-01"
      valid_to = "2027-12-31"
      divisions = ["22"]
      key = ["case_no"]
      [agreement.fields]
      case_no = "plain"

      [[agreement]]
      id = "bdp-disaster-report"
      dataset = "disaster-report"
      purpose = "statistics"
      legal_basis = "民函〔2016〕自然灾害情况统计制度"
      valid_from = "2017-07-01"
      valid_to = "2027-12-31"
      divisions = ["22"]
      key = ["report_key"]
      [agreement.fields]
      report_key = "plain"
  - slug: bank-jlbank
    file: |
      slug = "bank-jlbank"
      name = "吉林银行"

      [transport]
      kind = "webhook"
      url = "https://payroll.jlbank.example/civil-affairs/events"
      allow = ["10.1.0.0/16"]
      signing = "ed25519"
      secret_file = "/run/secrets/civilhub/partners/bank-jlbank/signing"
      rate_per_second = 50

      [[agreement]]
      id = "jlbank-payroll"
      dataset = "assistance-payment"
      purpose = "payroll"
      legal_basis = "吉林省民政资金社会化发放协议 2017-03"
      valid_from = "2017-07-01"
      valid_to = "2027-12-31"
      divisions = ["22"]
      key = ["payment_no"]
      where = { bank_code = "JLBANK" }
      [agreement.fields]
      payment_no = "plain"
      payee_name = "masked"
      amount = "plain"
      status = "plain"
    credentials: {existingSecret: partner-bank-jlbank, files: [signing]}
    network:
      egress: [{cidrs: [10.1.0.0/16], ports: [443]}]
  - slug: internet-plus
    file: |
      slug = "internet-plus"
      name = "互联网+民政服务"

      [transport]
      kind = "mailbox"
      token_file = "/run/secrets/civilhub/partners/internet-plus/token"

      [[agreement]]
      id = "internet-plus-service"
      dataset = "service-request"
      purpose = "service"
      legal_basis = "吉民发〔2017〕20号"
      valid_from = "2017-07-01"
      valid_to = "2027-12-31"
      divisions = ["22"]
      key = ["request_no"]
      [agreement.fields]
      request_no = "plain"
      status = "plain"
    credentials: {existingSecret: partner-internet-plus, files: [token]}
    network:
      ingress: [10.3.0.0/24]
adapters:
  inbox: {existingClaim: drop-folders}
  priorityClassName: civil-affairs
router:
  replicas: 3
  autoscaling: {kind: keda, minReplicas: 3, maxReplicas: 6, ageSeconds: 30, prometheusAddress: "http://prometheus.monitoring:9090"}
  tolerations: [{key: dedicated, operator: Equal, value: civilhub, effect: NoSchedule}]
  nodeSelector: {node-role/civilhub: "true"}
deliver:
  replicas: 2
  lake: {size: 2Ti, storageClassName: shared, accessModes: [ReadWriteMany]}
api:
  replicas: 3
  autoscaling: {kind: hpa, minReplicas: 3, maxReplicas: 9}
ingress:
  enabled: true
  className: nginx
  host: hub.civil-affairs.example
  tlsSecret: hub-tls
  console: {host: console.civil-affairs.example, tlsSecret: console-tls, className: nginx-internal}
networkPolicy:
  store:
    to: [{ipBlock: {cidr: 10.2.1.0/28}}]
  bus:
    to:
      - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: rabbitmq}}
        podSelector: {matchLabels: {app.kubernetes.io/name: province}}
  traces:
    to: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: tracing}}}]
topologySpread: {hosts: DoNotSchedule, zones: ScheduleAnyway}
serviceMonitor: {enabled: true, labels: {release: prometheus}}
prometheusRule: {enabled: true, labels: {release: prometheus}, runbookUrl: "https://wiki.civil-affairs.example/civilhub/operations"}
dashboard: {enabled: true, annotations: {grafana_folder: 民政}}
commonAnnotations: {civil-affairs/owner: information-centre}
