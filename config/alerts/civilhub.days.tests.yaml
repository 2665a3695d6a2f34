# The cases that last a day or more. promtool evaluates every rule at each step, so the steps are longer than in civilhub.tests.yaml.
rule_files:
  - civilhub.rules.yaml
evaluation_interval: 5m
tests:
  - name: CivilhubParkedLettersStand
    interval: 1m
    input_series:
      - series: 'civilhub_dead_letters_open{stage="deliver",state="parked",instance="a"}'
        values: '7x1600'
    alert_rule_test:
      - eval_time: 20h
        alertname: CivilhubParkedLettersStand
        exp_alerts: []
      - eval_time: 25h
        alertname: CivilhubParkedLettersStand
        exp_alerts:
          - exp_labels:
              stage: deliver
              severity: ticket
            exp_annotations:
              runbook_url: 'docs/alerts.md#civilhubparkedlettersstand'
              summary: '7 dead letters have been parked in deliver for a day'
  - name: CivilhubMailboxWaits
    interval: 5m
    input_series:
      - series: 'civilhub_mailbox_oldest_seconds{subscription="finance",instance="a"}'
        values: '82800+300x24'
    alert_rule_test:
      - eval_time: 50m
        alertname: CivilhubMailboxWaits
        exp_alerts: []
      - eval_time: 70m
        alertname: CivilhubMailboxWaits
        exp_alerts:
          - exp_labels:
              subscription: finance
              severity: ticket
            exp_annotations:
              runbook_url: 'docs/alerts.md#civilhubmailboxwaits'
              summary: 'finance has not fetched its mailbox for more than a day'
  - name: CivilhubUpkeepFails
    interval: 5m
    input_series:
      # Twice, and once an hour.
      - series: 'civilhub_upkeep_failures_total{part="lake",instance="a"}'
        values: '0 1x11 2x24'
      - series: 'civilhub_upkeep_failures_total{part="archive",instance="a"}'
        values: '0 1x11 2x11 3x12'
    alert_rule_test:
      - eval_time: 2h
        alertname: CivilhubUpkeepFails
        exp_alerts: []
      - eval_time: 3h
        alertname: CivilhubUpkeepFails
        exp_alerts:
          - exp_labels:
              part: archive
              severity: ticket
            exp_annotations:
              runbook_url: 'docs/alerts.md#civilhubupkeepfails'
              summary: 'the work on archive fails again and again'
  - name: CivilhubBooksGap
    interval: 5m
    input_series:
      # A moment's doubt, a gap that stays, and a second one when the first is old.
      - series: 'civilhub_books_gap_records{instance="a"}'
        values: '0x2 900 0x3 40x180 47x12'
    alert_rule_test:
      - eval_time: 30m
        alertname: CivilhubBooksGap
        exp_alerts: []
      - eval_time: 1h
        alertname: CivilhubBooksGap
        exp_alerts:
          - exp_labels:
              severity: page
            exp_annotations:
              runbook_url: 'docs/alerts.md#civilhubbooksgap'
              summary: '40 records were handed over to the bus and are in no queue'
      - eval_time: 15h
        alertname: CivilhubBooksGap
        exp_alerts: []
      - eval_time: 16h30m
        alertname: CivilhubBooksGap
        exp_alerts:
          - exp_labels:
              severity: page
            exp_annotations:
              runbook_url: 'docs/alerts.md#civilhubbooksgap'
              summary: '7 records were handed over to the bus and are in no queue'
  - name: CivilhubBooksGap is silent about an old gap on a quiet night
    interval: 5m
    input_series:
      # While records flow, less of it is seen.
      - series: 'civilhub_books_gap_records{instance="a"}'
        values: '40x11 0x275 40x12'
    alert_rule_test:
      - eval_time: 25h
        alertname: CivilhubBooksGap
        exp_alerts: []
  - name: CivilhubBooksGap tells of a smaller gap after one that was written off
    interval: 5m
    input_series:
      - series: 'civilhub_books_gap_records{instance="a"}'
        values: '40x23 0x215 7x200'
      - series: 'civilhub_books_written_off_records{instance="a"}'
        values: '0x23 40x416'
    alert_rule_test:
      - eval_time: 3h
        alertname: CivilhubBooksGap
        exp_alerts: []
      - eval_time: 21h
        alertname: CivilhubBooksGap
        exp_alerts:
          - exp_labels:
              severity: page
            exp_annotations:
              runbook_url: 'docs/alerts.md#civilhubbooksgap'
              summary: '7 records were handed over to the bus and are in no queue'
      - eval_time: 34h
        alertname: CivilhubBooksGap
        exp_alerts: []
