# TLS everywhere the hub speaks it: partners by the Ingress and by `tls.listen`, the database with its own authority and a client
# certificate, a partner with an authority of its own.
store:
  existingSecret: {name: civilhub-store}
  tls: {existingSecret: civilhub-store-tls, caKey: ca.crt, certificateKey: tls.crt, privateKeyKey: tls.key}
rabbitmq: {existingSecret: {name: civilhub-bus}}
keys: {existingSecret: {name: civilhub-keys}}
systems:
  - slug: fund-payment
partners:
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
      ca_file = "/run/secrets/civilhub/partners/bank-jlbank/ca.pem"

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
    credentials: {existingSecret: partner-bank-jlbank, files: [signing, ca.pem]}
    network:
      egress: [{cidrs: [10.1.0.0/16], ports: [443]}]
      ingress: [10.1.0.0/16]
api:
  tls: {existingSecret: hub-direct-tls, clientCaKey: partners.crt}
ingress:
  enabled: true
  className: nginx
  host: hub.civil-affairs.example
  tlsSecret: hub-tls
  annotations:
    nginx.ingress.kubernetes.io/ssl-redirect: "true"
networkPolicy:
  bus: {to: [{ipBlock: {cidr: 10.20.0.16/28}}], port: 5671}
