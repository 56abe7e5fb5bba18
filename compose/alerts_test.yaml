# promtool test rules compose/alerts_test.yaml
rule_files: [alerts.yaml]
evaluation_interval: 5s
tests:
  - interval: 5s
    input_series:
      - {series: 'up{job="flashlock", instance="a"}', values: "1x12 0x12"}
      - {series: 'flashlock_database_up{instance="a"}', values: "1x12 0x12"}
      - {series: 'flashlock_gates_not_ready{instance="a"}', values: "0x12 2x12"}
      - {series: 'flashlock_stock_corrections_total{instance="a"}', values: "0x12 1x12"}
      - {series: 'flashlock_fence_generations_total{instance="a"}', values: "0x12 1x12"}
      - {series: 'flashlock_unreadable_rows{instance="a"}', values: "0x12 2x12"}
      # Both processes see the same outbox.
      - {series: 'flashlock_outbox_events{state="dead", instance="a"}', values: "0x12 3x12"}
      - {series: 'flashlock_outbox_events{state="dead", instance="b"}', values: "0x12 3x12"}
    alert_rule_test:
      - &quiet {eval_time: 60s, alertname: FlashlockDown, exp_alerts: []}
      - {<<: *quiet, alertname: FlashlockDatabaseAway}
      - {<<: *quiet, alertname: FlashlockGateNotFilled}
      - {<<: *quiet, alertname: FlashlockStockCorrected}
      - {<<: *quiet, alertname: FlashlockLockServerForgot}
      - {<<: *quiet, alertname: FlashlockDeadLetters}
      - {<<: *quiet, alertname: FlashlockUnreadableRows}
      - eval_time: 70s
        alertname: FlashlockUnreadableRows
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations: {summary: "2 database rows cannot be read: see the log of a"}
      - eval_time: 80s
        alertname: FlashlockDatabaseAway
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations: {summary: "a cannot reach its database: nothing is sold"}
      # 15 s after the first sign: the sale opens in 45 s.
      - eval_time: 80s
        alertname: FlashlockGateNotFilled
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations:
              summary: "2 sales that are open, or open within a minute, have no gate: see /readyz of a"
      - eval_time: 70s
        alertname: FlashlockStockCorrected
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations:
              summary: "stock did not fit the orders and was corrected: something else writes to the database"
      - eval_time: 70s
        alertname: FlashlockLockServerForgot
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "a lock server has lost its counter: it restarted without its data, or is a new one"
      - eval_time: 70s
        alertname: FlashlockDeadLetters
        exp_alerts:
          - exp_labels: {severity: warning, state: dead}
            exp_annotations: {summary: "3 events were refused by their receiver for good"}
      - eval_time: 100s
        alertname: FlashlockDown
        exp_alerts:
          - exp_labels: {severity: critical, job: flashlock, instance: a}
            exp_annotations: {summary: "a does not answer"}
  # The first figure of a process that has just started is 1; and of the next, which starts at 1000 s.
  - interval: 5s
    input_series:
      - {series: 'flashlock_stock_corrections_total{instance="new"}', values: "1x300"}
      - {series: 'process_start_time_seconds{instance="new"}', values: "0x199 1000x100"}
    alert_rule_test:
      - &corrected
        eval_time: 60s
        alertname: FlashlockStockCorrected
        exp_alerts:
          - exp_labels: {severity: critical, instance: new}
            exp_annotations:
              summary: "stock did not fit the orders and was corrected: something else writes to the database"
      - {eval_time: 11m, alertname: FlashlockStockCorrected, exp_alerts: []}
      - {<<: *corrected, eval_time: 17m}
  - interval: 5s
    input_series:
      - {series: 'flashlock_purchases_total{outcome="booked"}', values: "0+9x60"}
      - {series: 'flashlock_purchases_total{outcome="unavailable"}', values: "0x24 0+1x36"}
      - {series: 'flashlock_outbox_events{state="waiting"}', values: "2000x100"}
    alert_rule_test:
      - {eval_time: 2m, alertname: FlashlockBuyersTurnedAway, exp_alerts: []}
      - eval_time: 5m
        alertname: FlashlockBuyersTurnedAway
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations: {summary: "10% of the purchases got no decision"}
      - eval_time: 6m
        alertname: FlashlockEventsWait
        exp_alerts:
          - exp_labels: {severity: warning, state: waiting}
            exp_annotations: {summary: "2000 events wait: their receiver is slow, or out of reach"}
