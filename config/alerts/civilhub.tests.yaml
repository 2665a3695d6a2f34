# Cases of the alert rules for promtool: when an alert is quiet, when it fires, and with which labels. scripts/ci/alerts.sh runs them.
rule_files:
  - civilhub.rules.yaml
evaluation_interval: 1m
tests:
  - name: CivilhubDown
    interval: 1m
    input_series:
      - series: 'up{job="x"}'
        values: '1x20'
    alert_rule_test:
      - eval_time: 4m
        alertname: CivilhubDown
        exp_alerts: []
      - eval_time: 6m
        alertname: CivilhubDown
        exp_alerts:
          - exp_labels:
              severity: page
            exp_annotations:
              runbook_url: 'docs/alerts.md#civilhubdown'
              summary: 'no process of the hub is seen'
  - name: CivilhubDown stays quiet
    interval: 1m
    input_series:
      - series: 'civilhub_build_info{instance="a",job="civilhub",version="0.1.0"}'
        values: '1x20'
    alert_rule_test:
      - eval_time: 10m
        alertname: CivilhubDown
        exp_alerts: []
  - name: CivilhubDependencyAway
    interval: 1m
    input_series:
      - series: 'civilhub_dependency_up{dependency="store",instance="a"}'
        values: '1x5 0x10'
    alert_rule_test:
      - eval_time: 5m
        alertname: CivilhubDependencyAway
        exp_alerts: []
      - eval_time: 8m
        alertname: CivilhubDependencyAway
        exp_alerts:
          - exp_labels:
              dependency: store
              severity: page
            exp_annotations:
              runbook_url: 'docs/alerts.md#civilhubdependencyaway'
              summary: 'the store does not answer'
  - name: CivilhubRoleSilent
    interval: 1m
    input_series:
      - series: 'civilhub_role_silent_seconds{role="router",instance="a"}'
        values: '0x5 0+60x10'
      - series: 'civilhub_role_silent_seconds{role="adapters",instance="a"}'
        values: '0x15'
    alert_rule_test:
      - eval_time: 7m
        alertname: CivilhubRoleSilent
        exp_alerts: []
      - eval_time: 10m
        alertname: CivilhubRoleSilent
        exp_alerts:
          - exp_labels:
              role: router
              severity: page
            exp_annotations:
              runbook_url: 'docs/alerts.md#civilhubrolesilent'
              summary: 'no process has the role router for 4m 0s'
  - name: CivilhubRecordsWait
    interval: 1m
    input_series:
      - series: 'civilhub_queue_oldest_seconds{queue="records.1",instance="a"}'
        values: '0+60x20'
    alert_rule_test:
      - eval_time: 9m
        alertname: CivilhubRecordsWait
        exp_alerts: []
      - eval_time: 12m
        alertname: CivilhubRecordsWait
        exp_alerts:
          - exp_labels:
              queue: records.1
              severity: page
            exp_annotations:
              runbook_url: 'docs/alerts.md#civilhubrecordswait'
              summary: 'the oldest record in records.1 waits for 12m 0s'
  - name: CivilhubDeliveriesWait
    interval: 1m
    input_series:
      - series: 'civilhub_queue_oldest_seconds{queue="deliver.bank",instance="a"}'
        values: '0+60x60'
    alert_rule_test:
      - eval_time: 30m
        alertname: CivilhubDeliveriesWait
        exp_alerts: []
      - eval_time: 40m
        alertname: CivilhubDeliveriesWait
        exp_alerts:
          - exp_labels:
              queue: deliver.bank
              severity: ticket
            exp_annotations:
              runbook_url: 'docs/alerts.md#civilhubdeliverieswait'
              summary: 'the oldest delivery in deliver.bank waits for 40m 0s'
  - name: CivilhubReceiverAway
    interval: 1m
    input_series:
      - series: 'civilhub_circuit_state{subscription="bank",instance="a"}'
        values: '0x5 2x30'
    alert_rule_test:
      - eval_time: 15m
        alertname: CivilhubReceiverAway
        exp_alerts: []
      - eval_time: 25m
        alertname: CivilhubReceiverAway
        exp_alerts:
          - exp_labels:
              subscription: bank
              severity: ticket
            exp_annotations:
              runbook_url: 'docs/alerts.md#civilhubreceiveraway'
              summary: 'the receiver bank is away'
  - name: CivilhubRecordsSetAside
    interval: 1m
    input_series:
      - series: 'civilhub_dead_letters_total{stage="route",code="CH-4103",instance="a"}'
        values: '0x5 5x30'
    alert_rule_test:
      - eval_time: 4m
        alertname: CivilhubRecordsSetAside
        exp_alerts: []
      - eval_time: 8m
        alertname: CivilhubRecordsSetAside
        exp_alerts:
          - exp_labels:
              stage: route
              code: CH-4103
              severity: ticket
            exp_annotations:
              runbook_url: 'docs/alerts.md#civilhubrecordssetaside'
              summary: 'records are set aside in route with CH-4103'
  - name: CivilhubRecordsSetAside by a code that was never seen
    interval: 1m
    input_series:
      - series: 'civilhub_dead_letters_total{stage="map",code="CH-3105",instance="a"}'
        values: '_x5 5x30'
    alert_rule_test:
      - eval_time: 4m
        alertname: CivilhubRecordsSetAside
        exp_alerts: []
      - eval_time: 8m
        alertname: CivilhubRecordsSetAside
        exp_alerts:
          - exp_labels:
              stage: map
              code: CH-3105
              severity: ticket
            exp_annotations:
              runbook_url: 'docs/alerts.md#civilhubrecordssetaside'
              summary: 'records are set aside in map with CH-3105'
      - eval_time: 25m
        alertname: CivilhubRecordsSetAside
        exp_alerts: []
  - name: CivilhubRecordsSetAside ends by itself
    interval: 1m
    input_series:
      - series: 'civilhub_dead_letters_total{stage="route",code="CH-4103",instance="a"}'
        values: '0x5 5x30'
    alert_rule_test:
      - eval_time: 25m
        alertname: CivilhubRecordsSetAside
        exp_alerts: []
  - name: CivilhubRecordsSetAside is silent after a scrape that failed, and tells of the same number in a new process
    interval: 1m
    input_series:
      - series: 'civilhub_dead_letters_total{stage="route",code="CH-4103",instance="a"}'
        values: '5x20 stale 5x20'
      - series: 'process_start_time_seconds{instance="a"}'
        values: '0x20 stale 0x20'
      - series: 'civilhub_dead_letters_total{stage="map",code="CH-3105",instance="b"}'
        values: '5x10 stale _x15 5x15'
      - series: 'process_start_time_seconds{instance="b"}'
        values: '0x10 660x30'
    alert_rule_test:
      - eval_time: 31m
        alertname: CivilhubRecordsSetAside
        exp_alerts:
          - exp_labels:
              stage: map
              code: CH-3105
              severity: ticket
            exp_annotations:
              runbook_url: 'docs/alerts.md#civilhubrecordssetaside'
              summary: 'records are set aside in map with CH-3105'
  - name: CivilhubManyRejected wakes nobody for one bad record in a quiet hour
    interval: 1m
    input_series:
      - series: 'civilhub_records_routed_total{system="hotline",outcome="rejected"}'
        values: '0x20 1x20'
      - series: 'civilhub_rows_refused_total{system="funeral",stage="map"}'
        values: '0x20 1x20'
      - series: 'civilhub_rows_read_total{system="funeral"}'
        values: '0x20 4x20'
    alert_rule_test:
      - eval_time: 33m
        alertname: CivilhubManyRejected
        exp_alerts: []
  - name: CivilhubManyRejected
    interval: 1m
    input_series:
      - series: 'civilhub_records_routed_total{system="funeral",outcome="rejected"}'
        values: '0+30x60'
      - series: 'civilhub_records_routed_total{system="funeral",outcome="dispatched"}'
        values: '0+70x60'
      - series: 'civilhub_records_routed_total{system="hotline",outcome="rejected"}'
        values: '0+1x60'
      - series: 'civilhub_records_routed_total{system="hotline",outcome="dispatched"}'
        values: '0+99x60'
    alert_rule_test:
      - eval_time: 5m
        alertname: CivilhubManyRejected
        exp_alerts: []
      - eval_time: 40m
        alertname: CivilhubManyRejected
        exp_alerts:
          - exp_labels:
              system: funeral
              severity: page
            exp_annotations:
              runbook_url: 'docs/alerts.md#civilhubmanyrejected'
              summary: '30% of the records of funeral are rejected'
  - name: CivilhubManyRejected by the adapter
    interval: 1m
    input_series:
      - series: 'civilhub_rows_refused_total{system="funeral",stage="map"}'
        values: '0+100x60'
      - series: 'civilhub_rows_read_total{system="funeral"}'
        values: '0+100x60'
    alert_rule_test:
      - eval_time: 40m
        alertname: CivilhubManyRejected
        exp_alerts:
          - exp_labels:
              system: funeral
              severity: page
            exp_annotations:
              runbook_url: 'docs/alerts.md#civilhubmanyrejected'
              summary: '100% of the records of funeral are rejected'
  - name: CivilhubSourceSilent
    interval: 1m
    input_series:
      - series: 'civilhub_source_last_success_timestamp_seconds{system="funeral",instance="a"}'
        values: '0x400'
      - series: 'civilhub_source_schedule_seconds{system="funeral",instance="a"}'
        values: '3600x400'
    alert_rule_test:
      - eval_time: 180m
        alertname: CivilhubSourceSilent
        exp_alerts: []
      - eval_time: 195m
        alertname: CivilhubSourceSilent
        exp_alerts:
          - exp_labels:
              system: funeral
              severity: ticket
            exp_annotations:
              runbook_url: 'docs/alerts.md#civilhubsourcesilent'
              summary: 'funeral was last read to its end 3h 15m 0s ago'
      - eval_time: 195m
        alertname: CivilhubSourceNeverRead
        exp_alerts: []
  - name: CivilhubSourceNeverRead
    interval: 1m
    input_series:
      - series: 'civilhub_source_schedule_seconds{system="funeral",instance="a"}'
        values: '3600x400'
    alert_rule_test:
      - eval_time: 30m
        alertname: CivilhubSourceNeverRead
        exp_alerts: []
      - eval_time: 70m
        alertname: CivilhubSourceNeverRead
        exp_alerts:
          - exp_labels:
              system: funeral
              severity: ticket
            exp_annotations:
              runbook_url: 'docs/alerts.md#civilhubsourceneverread'
              summary: 'funeral has not been read to its end since the start'
  - name: CivilhubLoadHeld
    interval: 1m
    input_series:
      - series: 'civilhub_full_loads_held{system="senior-allowance",instance="a"}'
        values: '0x5 1x30'
    alert_rule_test:
      - eval_time: 10m
        alertname: CivilhubLoadHeld
        exp_alerts: []
      - eval_time: 20m
        alertname: CivilhubLoadHeld
        exp_alerts:
          - exp_labels:
              system: senior-allowance
              severity: ticket
            exp_annotations:
              runbook_url: 'docs/alerts.md#civilhubloadheld'
              summary: 'a full load of senior-allowance waits for a decision'
  - name: CivilhubRecordsMissing
    interval: 1m
    input_series:
      - series: 'civilhub_source_missing_records{system="rural-dibao",instance="a"}'
        values: '0x5 322x10 0x10'
    alert_rule_test:
      - eval_time: 4m
        alertname: CivilhubRecordsMissing
        exp_alerts: []
      - eval_time: 8m
        alertname: CivilhubRecordsMissing
        exp_alerts:
          - exp_labels:
              system: rural-dibao
              severity: page
            exp_annotations:
              runbook_url: 'docs/alerts.md#civilhubrecordsmissing'
              summary: 'records of rural-dibao never arrived'
      - eval_time: 20m
        alertname: CivilhubRecordsMissing
        exp_alerts: []
  - name: CivilhubConfirmsFail
    interval: 1m
    input_series:
      - series: 'civilhub_confirms_failed_total{outcome="nacked",instance="a"}'
        values: '0x5 0+3x40'
    alert_rule_test:
      - eval_time: 5m
        alertname: CivilhubConfirmsFail
        exp_alerts: []
      - eval_time: 25m
        alertname: CivilhubConfirmsFail
        exp_alerts:
          - exp_labels:
              outcome: nacked
              severity: page
            exp_annotations:
              runbook_url: 'docs/alerts.md#civilhubconfirmsfail'
              summary: 'the bus does not confirm: nacked'
  - name: CivilhubRedeliveries
    interval: 1m
    input_series:
      - series: 'civilhub_redeliveries_total{stage="deliver",instance="a"}'
        values: '0x5 0+3x40'
    alert_rule_test:
      - eval_time: 5m
        alertname: CivilhubRedeliveries
        exp_alerts: []
      - eval_time: 25m
        alertname: CivilhubRedeliveries
        exp_alerts:
          - exp_labels:
              stage: deliver
              severity: ticket
            exp_annotations:
              runbook_url: 'docs/alerts.md#civilhubredeliveries'
              summary: 'work is done twice in deliver'
  - name: CivilhubBatchesFail
    interval: 1m
    input_series:
      - series: 'civilhub_batches_repeated_total{stage="route",instance="a"}'
        values: '0x5 0+2x40'
    alert_rule_test:
      - eval_time: 5m
        alertname: CivilhubBatchesFail
        exp_alerts: []
      - eval_time: 15m
        alertname: CivilhubBatchesFail
        exp_alerts:
          - exp_labels:
              stage: route
              severity: ticket
            exp_annotations:
              runbook_url: 'docs/alerts.md#civilhubbatchesfail'
              summary: 'whole batches fail in route'
  - name: CivilhubBatchesFail at the third panic, as /readyz
    interval: 1m
    input_series:
      - series: 'civilhub_batches_repeated_total{stage="loop",instance="a"}'
        values: '0x10 2 2 2 3x5'
    alert_rule_test:
      - eval_time: 13m
        alertname: CivilhubBatchesFail
        exp_alerts: []
      - eval_time: 15m
        alertname: CivilhubBatchesFail
        exp_alerts:
          - exp_labels:
              stage: loop
              severity: ticket
            exp_annotations:
              runbook_url: 'docs/alerts.md#civilhubbatchesfail'
              summary: 'whole batches fail in loop'
  - name: CivilhubStoreSlow
    interval: 1m
    input_series:
      - series: 'civilhub_store_transaction_seconds_bucket{le="1",instance="a"}'
        values: '0+90x60'
      - series: 'civilhub_store_transaction_seconds_bucket{le="2.5",instance="a"}'
        values: '0+100x60'
      - series: 'civilhub_store_transaction_seconds_bucket{le="+Inf",instance="a"}'
        values: '0+100x60'
    alert_rule_test:
      - eval_time: 3m
        alertname: CivilhubStoreSlow
        exp_alerts: []
      - eval_time: 30m
        alertname: CivilhubStoreSlow
        exp_alerts:
          - exp_labels:
              severity: ticket
            exp_annotations:
              runbook_url: 'docs/alerts.md#civilhubstoreslow'
              summary: 'one write transaction in a hundred takes longer than 2.35s'
  - name: CivilhubMemory
    interval: 1m
    input_series:
      - series: 'civilhub_build_info{instance="a",job="civilhub",version="0.1.0"}'
        values: '1x60'
      - series: 'process_resident_memory_bytes{instance="a",job="civilhub"}'
        values: '100000000x10 450000000x40'
      - series: 'process_resident_memory_bytes{instance="b",job="other"}'
        values: '900000000x60'
      - series: 'civilhub_build_info{instance="router",job="civilhub",version="0.1.0"}'
        values: '1x60'
      - series: 'process_resident_memory_bytes{instance="router",job="civilhub"}'
        values: '1100000000x60'
      - series: 'civilhub_person_index_bytes{instance="router",job="civilhub"}'
        values: '800000000x60'
    alert_rule_test:
      - eval_time: 15m
        alertname: CivilhubMemory
        exp_alerts: []
      - eval_time: 30m
        alertname: CivilhubMemory
        exp_alerts:
          - exp_labels:
              instance: a
              job: civilhub
              severity: ticket
            exp_annotations:
              runbook_url: 'docs/alerts.md#civilhubmemory'
              summary: 'a holds 429.2MiB of memory'
  - name: CivilhubDescriptors
    interval: 1m
    input_series:
      - series: 'civilhub_build_info{instance="a",job="civilhub",version="0.1.0"}'
        values: '1x60'
      - series: 'process_open_fds{instance="a",job="civilhub"}'
        values: '100x10 900x40'
      - series: 'process_max_fds{instance="a",job="civilhub"}'
        values: '1024x60'
    alert_rule_test:
      - eval_time: 9m
        alertname: CivilhubDescriptors
        exp_alerts: []
      - eval_time: 20m
        alertname: CivilhubDescriptors
        exp_alerts:
          - exp_labels:
              instance: a
              job: civilhub
              severity: ticket
            exp_annotations:
              runbook_url: 'docs/alerts.md#civilhubdescriptors'
              summary: 'a has 87.89% of its file descriptors open'
  - name: CivilhubRestarts
    interval: 1m
    input_series:
      - series: 'civilhub_build_info{instance="a",job="civilhub",version="0.1.0"}'
        values: '1x60'
      - series: 'process_start_time_seconds{instance="a",job="civilhub"}'
        values: '0x5 0+60x10 600x40'
    alert_rule_test:
      - eval_time: 7m
        alertname: CivilhubRestarts
        exp_alerts: []
      - eval_time: 15m
        alertname: CivilhubRestarts
        exp_alerts:
          - exp_labels:
              instance: a
              job: civilhub
              severity: page
            exp_annotations:
              runbook_url: 'docs/alerts.md#civilhubrestarts'
              summary: 'a has started 9 times within half an hour'
  - name: CivilhubVersionsDiffer
    interval: 1m
    input_series:
      - series: 'civilhub_build_info{instance="a",job="civilhub",version="0.1.0"}'
        values: '1x200'
      - series: 'civilhub_build_info{instance="b",job="civilhub",version="0.2.0"}'
        values: '1x200'
    alert_rule_test:
      - eval_time: 30m
        alertname: CivilhubVersionsDiffer
        exp_alerts: []
      - eval_time: 70m
        alertname: CivilhubVersionsDiffer
        exp_alerts:
          - exp_labels:
              severity: info
            exp_annotations:
              runbook_url: 'docs/alerts.md#civilhubversionsdiffer'
              summary: '2 versions of the hub run side by side'
  - name: CivilhubTracesDropped
    interval: 1m
    input_series:
      - series: 'civilhub_trace_spans_dropped_total{instance="a"}'
        values: '0x5 0+3x60'
    alert_rule_test:
      - eval_time: 10m
        alertname: CivilhubTracesDropped
        exp_alerts: []
      - eval_time: 40m
        alertname: CivilhubTracesDropped
        exp_alerts:
          - exp_labels:
              severity: info
            exp_annotations:
              runbook_url: 'docs/alerts.md#civilhubtracesdropped'
              summary: 'the collector does not take all traces'
  - name: CivilhubAgreementEnds
    interval: 1m
    input_series:
      - series: 'civilhub_agreement_days_left{instance="a",subscription="bank"}'
        values: '30x70 29x70'
      - series: 'civilhub_agreement_days_left{instance="a",subscription="ended"}'
        values: '-1x140'
    alert_rule_test:
      - eval_time: 70m
        alertname: CivilhubAgreementEnds
        exp_alerts: []
      - eval_time: 140m
        alertname: CivilhubAgreementEnds
        exp_alerts:
          - exp_labels:
              severity: ticket
              subscription: bank
            exp_annotations:
              runbook_url: 'docs/alerts.md#civilhubagreementends'
              summary: 'an agreement of bank runs out in 29 days'
  - name: CivilhubCertificateEnds
    interval: 1m
    input_series:
      - series: 'civilhub_certificate_days_left{instance="a"}'
        values: '30x70 29x70 2x10'
    alert_rule_test:
      - eval_time: 70m
        alertname: CivilhubCertificateEnds
        exp_alerts: []
      - eval_time: 150m
        alertname: CivilhubCertificateEnds
        exp_alerts: []
      - eval_time: 140m
        alertname: CivilhubCertificateEnds
        exp_alerts:
          - exp_labels:
              severity: ticket
            exp_annotations:
              runbook_url: 'docs/alerts.md#civilhubcertificateends'
              summary: 'the certificate of the partner API expires in 29 days'
  - name: CivilhubCertificateExpires
    interval: 1m
    input_series:
      - series: 'civilhub_certificate_days_left{instance="a"}'
        values: '3x10 2x10 -1x10'
    alert_rule_test:
      - eval_time: 10m
        alertname: CivilhubCertificateExpires
        exp_alerts: []
      - eval_time: 24m
        alertname: CivilhubCertificateExpires
        exp_alerts:
          - exp_labels:
              severity: page
            exp_annotations:
              runbook_url: 'docs/alerts.md#civilhubcertificateexpires'
              summary: 'the certificate of the partner API expires within three days, or has expired'
  - name: CivilhubWorkdaysEnd
    interval: 1m
    input_series:
      - series: 'civilhub_workdays_days_left{instance="a"}'
        values: '30x70 29x70'
    alert_rule_test:
      - eval_time: 70m
        alertname: CivilhubWorkdaysEnd
        exp_alerts: []
      - eval_time: 140m
        alertname: CivilhubWorkdaysEnd
        exp_alerts:
          - exp_labels:
              severity: ticket
            exp_annotations:
              runbook_url: 'docs/alerts.md#civilhubworkdaysend'
              summary: 'the known workdays end within thirty days, or have ended'
