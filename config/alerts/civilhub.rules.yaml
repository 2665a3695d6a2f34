# Alert rules for Prometheus, as a rule file. Each alert has a section of the same name in docs/alerts.md: what it means, what to
# look at, what to do. Its cases are in the *.tests.yaml beside this file: scripts/ci/alerts.sh runs them.
# severity: page (somebody must act now), ticket (somebody must act today), info (good to know).
groups:
  - name: civilhub
    rules:
      - alert: CivilhubDown
        expr: absent(civilhub_build_info)
        for: 5m
        labels:
          severity: page
        annotations:
          summary: no process of the hub is seen
          runbook_url: docs/alerts.md#civilhubdown

      - alert: CivilhubDependencyAway
        expr: min by (dependency) (civilhub_dependency_up) == 0
        for: 1m
        labels:
          severity: page
        annotations:
          summary: "the {{ $labels.dependency }} does not answer"
          runbook_url: docs/alerts.md#civilhubdependencyaway

      - alert: CivilhubRoleSilent
        expr: max by (role) (civilhub_role_silent_seconds) > 60
        for: 1m
        labels:
          severity: page
        annotations:
          summary: "no process has the role {{ $labels.role }} for {{ $value | humanizeDuration }}"
          runbook_url: docs/alerts.md#civilhubrolesilent

      - alert: CivilhubRecordsWait
        expr: max by (queue) (civilhub_queue_oldest_seconds{queue=~"records[.].*"}) > 300
        for: 5m
        labels:
          severity: page
        annotations:
          summary: "the oldest record in {{ $labels.queue }} waits for {{ $value | humanizeDuration }}"
          runbook_url: docs/alerts.md#civilhubrecordswait

      - alert: CivilhubDeliveriesWait
        expr: max by (queue) (civilhub_queue_oldest_seconds{queue=~"deliver[.].*"}) > 1800
        for: 5m
        labels:
          severity: ticket
        annotations:
          summary: "the oldest delivery in {{ $labels.queue }} waits for {{ $value | humanizeDuration }}"
          runbook_url: docs/alerts.md#civilhubdeliverieswait

      - alert: CivilhubReceiverAway
        expr: max by (subscription) (civilhub_circuit_state) == 2
        for: 15m
        labels:
          severity: ticket
        annotations:
          summary: "the receiver {{ $labels.subscription }} is away"
          runbook_url: docs/alerts.md#civilhubreceiveraway

      - alert: CivilhubMailboxWaits
        expr: max by (subscription) (civilhub_mailbox_oldest_seconds) > 86400
        labels:
          severity: ticket
        annotations:
          summary: "{{ $labels.subscription }} has not fetched its mailbox for more than a day"
          runbook_url: docs/alerts.md#civilhubmailboxwaits

      - alert: CivilhubRecordsSetAside
        # A code that is new has no series before its first letters: what a series begins with counts too.
        # It is not new if the same process showed it earlier: then a scrape has failed.
        expr: |
          sum by (stage, code) (increase(civilhub_dead_letters_total[10m])) > 0
            or sum by (stage, code) (
              civilhub_dead_letters_total unless civilhub_dead_letters_total offset 10m
                unless (last_over_time(civilhub_dead_letters_total[1h] offset 10m) and on (instance, job) changes(process_start_time_seconds[70m]) == 0)
            ) > 0
        labels:
          severity: ticket
        annotations:
          summary: "records are set aside in {{ $labels.stage }} with {{ $labels.code }}"
          runbook_url: docs/alerts.md#civilhubrecordssetaside

      - alert: CivilhubManyRejected
        # Ten at least: in a quiet hour one bad record is more than a fifth.
        expr: |
          sum by (system) (rate(civilhub_records_routed_total{outcome="rejected"}[15m]))
            / sum by (system) (rate(civilhub_records_routed_total[15m])) > 0.2
            and sum by (system) (increase(civilhub_records_routed_total{outcome="rejected"}[15m])) >= 10
          or sum by (system) (rate(civilhub_rows_refused_total[15m]))
            / sum by (system) (rate(civilhub_rows_read_total[15m])) > 0.2
            and sum by (system) (increase(civilhub_rows_refused_total[15m])) >= 10
        for: 10m
        labels:
          severity: page
        annotations:
          summary: "{{ $value | humanizePercentage }} of the records of {{ $labels.system }} are rejected"
          runbook_url: docs/alerts.md#civilhubmanyrejected

      - alert: CivilhubParkedLettersStand
        expr: max by (stage) (civilhub_dead_letters_open{state="parked"}) > 0
        for: 1d
        labels:
          severity: ticket
        annotations:
          summary: "{{ $value }} dead letters have been parked in {{ $labels.stage }} for a day"
          runbook_url: docs/alerts.md#civilhubparkedlettersstand

      - alert: CivilhubSourceSilent
        expr: |
          time() - max by (system) (civilhub_source_last_success_timestamp_seconds)
            > 3 * max by (system) (civilhub_source_schedule_seconds)
        for: 10m
        labels:
          severity: ticket
        annotations:
          summary: "{{ $labels.system }} was last read to its end {{ $value | humanizeDuration }} ago"
          runbook_url: docs/alerts.md#civilhubsourcesilent

      - alert: CivilhubSourceNeverRead
        expr: |
          max by (system) (civilhub_source_schedule_seconds)
            unless max by (system) (civilhub_source_last_success_timestamp_seconds)
        for: 1h
        labels:
          severity: ticket
        annotations:
          summary: "{{ $labels.system }} has not been read to its end since the start"
          runbook_url: docs/alerts.md#civilhubsourceneverread

      - alert: CivilhubLoadHeld
        expr: max by (system) (civilhub_full_loads_held) > 0
        for: 10m
        labels:
          severity: ticket
        annotations:
          summary: "a full load of {{ $labels.system }} waits for a decision"
          runbook_url: docs/alerts.md#civilhubloadheld

      - alert: CivilhubRecordsMissing
        expr: max by (system) (civilhub_source_missing_records) > 0
        labels:
          severity: page
        annotations:
          summary: "records of {{ $labels.system }} never arrived"
          runbook_url: docs/alerts.md#civilhubrecordsmissing

      - alert: CivilhubBooksGap
        # A gap stays in the books: what counts is what has come to the one of yesterday, less what was written off since.
        # Records that flow hide a part of it, so that is the largest that stood for a while.
        expr: |
          min(civilhub_books_gap_records) - clamp_min(
            (max_over_time(
              (min(min_over_time(civilhub_books_gap_records[10m])) + (max(civilhub_books_written_off_records) or vector(0)))[1d:5m] offset 12h
            ) or vector(0)) - (max(civilhub_books_written_off_records) or vector(0)), 0) > 0
        for: 15m
        labels:
          severity: page
        annotations:
          summary: "{{ $value }} records were handed over to the bus and are in no queue"
          runbook_url: docs/alerts.md#civilhubbooksgap

      - alert: CivilhubConfirmsFail
        expr: sum by (outcome) (rate(civilhub_confirms_failed_total[5m])) > 0
        for: 10m
        labels:
          severity: page
        annotations:
          summary: "the bus does not confirm: {{ $labels.outcome }}"
          runbook_url: docs/alerts.md#civilhubconfirmsfail

      - alert: CivilhubRedeliveries
        expr: sum by (stage) (rate(civilhub_redeliveries_total[5m])) > 0
        for: 10m
        labels:
          severity: ticket
        annotations:
          summary: "work is done twice in {{ $labels.stage }}"
          runbook_url: docs/alerts.md#civilhubredeliveries

      - alert: CivilhubBatchesFail
        expr: sum by (stage) (increase(civilhub_batches_repeated_total[10m])) >= 3
        labels:
          severity: ticket
        annotations:
          summary: "whole batches fail in {{ $labels.stage }}"
          runbook_url: docs/alerts.md#civilhubbatchesfail

      - alert: CivilhubUpkeepFails
        # What has failed is tried again within an hour; two failures are over before this fires.
        expr: sum by (part) (increase(civilhub_upkeep_failures_total[70m])) > 0
        for: 150m
        labels:
          severity: ticket
        annotations:
          summary: "the work on {{ $labels.part }} fails again and again"
          runbook_url: docs/alerts.md#civilhubupkeepfails

      - alert: CivilhubStoreSlow
        expr: histogram_quantile(0.99, sum by (le) (rate(civilhub_store_transaction_seconds_bucket[5m]))) > 1
        for: 10m
        labels:
          severity: ticket
        annotations:
          summary: "one write transaction in a hundred takes longer than {{ $value | humanizeDuration }}"
          runbook_url: docs/alerts.md#civilhubstoreslow

      - alert: CivilhubMemory
        expr: (process_resident_memory_bytes - on (instance, job) group_left () civilhub_person_index_bytes or process_resident_memory_bytes) * on (instance, job) group_left () civilhub_build_info > 400 * 1024 * 1024
        for: 10m
        labels:
          severity: ticket
        annotations:
          summary: "{{ $labels.instance }} holds {{ $value | humanize1024 }}B of memory"
          runbook_url: docs/alerts.md#civilhubmemory

      - alert: CivilhubDescriptors
        expr: (process_open_fds / process_max_fds) * on (instance, job) group_left () civilhub_build_info > 0.8
        for: 5m
        labels:
          severity: ticket
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} of its file descriptors open"
          runbook_url: docs/alerts.md#civilhubdescriptors

      - alert: CivilhubRestarts
        expr: changes(process_start_time_seconds[30m]) * on (instance, job) group_left () civilhub_build_info > 3
        labels:
          severity: page
        annotations:
          summary: "{{ $labels.instance }} has started {{ $value }} times within half an hour"
          runbook_url: docs/alerts.md#civilhubrestarts

      - alert: CivilhubAgreementEnds
        expr: min by (subscription) (civilhub_agreement_days_left) >= 0 < 30
        for: 1h
        labels:
          severity: ticket
        annotations:
          summary: "an agreement of {{ $labels.subscription }} runs out in {{ $value }} days"
          runbook_url: docs/alerts.md#civilhubagreementends

      - alert: CivilhubCertificateEnds
        expr: min(civilhub_certificate_days_left) >= 3 < 30
        for: 1h
        labels:
          severity: ticket
        annotations:
          summary: "the certificate of the partner API expires in {{ $value }} days"
          runbook_url: docs/alerts.md#civilhubcertificateends

      - alert: CivilhubCertificateExpires
        expr: min(civilhub_certificate_days_left) < 3
        for: 5m
        labels:
          severity: page
        annotations:
          summary: the certificate of the partner API expires within three days, or has expired
          runbook_url: docs/alerts.md#civilhubcertificateexpires

      - alert: CivilhubWorkdaysEnd
        expr: min(civilhub_workdays_days_left) < 30
        for: 1h
        labels:
          severity: ticket
        annotations:
          summary: the known workdays end within thirty days, or have ended
          runbook_url: docs/alerts.md#civilhubworkdaysend

      - alert: CivilhubVersionsDiffer
        expr: count(count by (version) (civilhub_build_info)) > 1
        for: 1h
        labels:
          severity: info
        annotations:
          summary: "{{ $value }} versions of the hub run side by side"
          runbook_url: docs/alerts.md#civilhubversionsdiffer

      - alert: CivilhubTracesDropped
        expr: sum(increase(civilhub_trace_spans_dropped_total[15m])) > 0
        for: 15m
        labels:
          severity: info
        annotations:
          summary: the collector does not take all traces
          runbook_url: docs/alerts.md#civilhubtracesdropped
