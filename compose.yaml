# An evaluation hub with one container for each role. docs/compose.md explains it.
name: civilhub

x-hub: &hub
  image: ${CIVILHUB_IMAGE:-civilhub}
  read_only: true
  cap_drop: [ALL]
  tmpfs: [/tmp]
  volumes: [data:/var/lib/civilhub]
  environment:
    CIVILHUB__STORE__URL: postgres://civilhub:${POSTGRES_PASSWORD:-evaluation}@postgresql/civilhub
    CIVILHUB__BUS__KIND: rabbitmq
    CIVILHUB__BUS__URL: amqp://civilhub:${RABBITMQ_PASSWORD:-evaluation}@rabbitmq/%2f
    CIVILHUB__HUB__SYSTEMS: ${CIVILHUB_SYSTEMS:-funeral,senior-allowance,fund-payment,tekun}

x-role: &role
  <<: *hub
  restart: unless-stopped
  stop_grace_period: 45s
  depends_on:
    migrate: {condition: service_completed_successfully}
    rabbitmq: {condition: service_healthy}

services:
  migrate:
    <<: *hub
    build: .
    command: [migrate]
    depends_on:
      postgresql: {condition: service_healthy}
  adapters: {<<: *role, command: [serve, adapters]}
  router: {<<: *role, command: [serve, router], deploy: {replicas: 2}}
  deliver: {<<: *role, command: [serve, deliver]}
  exchange: {<<: *role, command: [serve, exchange]}
  api: {<<: *role, command: [serve, api], ports: ["127.0.0.1:8080:8080"]}

  simulate:
    <<: *hub
    profiles: [simulate]
    command: [simulate, --persons, "600", --out, /var/lib/civilhub/inbox]

  postgresql:
    image: postgres:18
    restart: unless-stopped
    command: [-c, max_connections=400]
    environment:
      POSTGRES_USER: civilhub
      POSTGRES_PASSWORD: ${POSTGRES_PASSWORD:-evaluation}
    volumes: [postgresql:/var/lib/postgresql]
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1, -U, civilhub], interval: 2s, retries: 60}

  rabbitmq:
    image: rabbitmq:4.2
    restart: unless-stopped
    # The node keeps its queues under its host name.
    hostname: rabbitmq
    environment:
      RABBITMQ_DEFAULT_USER: civilhub
      RABBITMQ_DEFAULT_PASS: ${RABBITMQ_PASSWORD:-evaluation}
    volumes: [rabbitmq:/var/lib/rabbitmq]
    # A CLI tool that runs as root could create the Erlang cookie first, which the server then cannot read.
    healthcheck: {test: [CMD, bash, -c, ": </dev/tcp/127.0.0.1/5672"], interval: 2s, retries: 60}

  prometheus:
    image: prom/prometheus:v3.5.0
    profiles: [monitoring]
    restart: unless-stopped
    configs: [{source: prometheus, target: /etc/prometheus/prometheus.yml}]
    volumes: [./charts/civilhub/files/civilhub.rules.yaml:/etc/prometheus/civilhub.rules.yaml:ro]
    ports: ["127.0.0.1:9090:9090"]

  grafana:
    image: grafana/grafana:12.2.0
    profiles: [monitoring]
    restart: unless-stopped
    configs:
      - {source: grafana-datasource, target: /etc/grafana/provisioning/datasources/prometheus.yaml}
      - {source: grafana-dashboards, target: /etc/grafana/provisioning/dashboards/civilhub.yaml}
    volumes: [./charts/civilhub/files/dashboard.json:/etc/grafana/dashboards/civilhub.json:ro]
    ports: ["127.0.0.1:3000:3000"]

configs:
  prometheus:
    content: |
      global: {scrape_interval: 15s}
      rule_files: [civilhub.rules.yaml]
      scrape_configs:
        - job_name: civilhub
          dns_sd_configs: [{names: [adapters, router, deliver, exchange, api], type: A, port: 8080}]
  grafana-datasource:
    content: |
      apiVersion: 1
      datasources: [{name: Prometheus, type: prometheus, url: "http://prometheus:9090", isDefault: true}]
  grafana-dashboards:
    content: |
      apiVersion: 1
      providers: [{name: civilhub, options: {path: /etc/grafana/dashboards}}]

volumes: {data: {}, postgresql: {}, rabbitmq: {}}
