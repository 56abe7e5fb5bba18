# promtool test rules compose/alerts_test.yaml
rule_files: [alerts.yaml]
evaluation_interval: 5s
tests:
  - interval: 5s
    input_series:
      - {series: 'up{job="flashlock", instance="a"}', values: "1x12 0x12"}
      - {series: 'flashlock_database_up{instance="a"}', values: "1x12 0x12"}
      - {series: 'flashlock_database_writes_failing{instance="a"}', values: "0x12 1x12"}
      - {series: 'flashlock_gates_not_ready{instance="a"}', values: "0x12 2x12"}
      - {series: 'flashlock_stock_corrections_total{instance="a"}', values: "0x12 1x12"}
      - {series: 'flashlock_fence_generations_total{instance="a"}', values: "0x12 1x12"}
      - {series: 'flashlock_unreadable_rows{instance="a"}', values: "0x12 2x12"}
      - {series: 'flashlock_job_stalled{name="booking", instance="a"}', values: "0x12 1x12"}
      - {series: 'flashlock_durability_alarms{instance="a"}', values: "0x12 1x12"}
      - {series: 'flashlock_activities_unservable{instance="a"}', values: "0x12 1x12"}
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
      - {<<: *quiet, alertname: FlashlockJobStalled}
      - {<<: *quiet, alertname: FlashlockDataAtRisk}
      - {<<: *quiet, alertname: FlashlockWritesFailing}
      - {<<: *quiet, alertname: FlashlockSaleUnservable}
      - eval_time: 100s
        alertname: FlashlockSaleUnservable
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations: {summary: "a lacks an option or a server for a sale: see its /readyz"}
      - eval_time: 100s
        alertname: FlashlockWritesFailing
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations: {summary: "The database keeps refusing writes: see /readyz on a"}
      - eval_time: 100s
        alertname: FlashlockDataAtRisk
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations: {summary: "A server has lost confirmed orders, or could lose them, so sales are paused or refused: see /readyz on a"}
      - eval_time: 100s
        alertname: FlashlockJobStalled
        exp_alerts:
          - exp_labels: {severity: critical, name: booking, instance: a}
            exp_annotations: {summary: "The job booking has work but makes no progress: see /readyz on a"}
      - eval_time: 70s
        alertname: FlashlockUnreadableRows
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations: {summary: "2 database rows cannot be read: see the log of a"}
      - eval_time: 80s
        alertname: FlashlockDatabaseAway
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations: {summary: "a cannot reach its database, so it cannot commit orders"}
      # This is 15 s after the gauge rose and 45 s before the sale opens.
      - eval_time: 80s
        alertname: FlashlockGateNotFilled
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations:
              summary: "2 open or imminent sales have no stock loaded in Redis: see /readyz on a"
      - eval_time: 70s
        alertname: FlashlockStockCorrected
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations:
              summary: "A stock count did not match the orders and was corrected: check for other database writers"
      - eval_time: 70s
        alertname: FlashlockLockServerForgot
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "A lock server lost its fencing token counter: it lost its data or was replaced"
      - eval_time: 70s
        alertname: FlashlockDeadLetters
        exp_alerts:
          - exp_labels: {severity: warning, state: dead}
            exp_annotations: {summary: "3 events exhausted their retries and became dead letters"}
      - eval_time: 100s
        alertname: FlashlockDown
        exp_alerts:
          - exp_labels: {severity: critical, job: flashlock, instance: a}
            exp_annotations: {summary: "a is not responding"}
  # The counter is already 1 at the first scrape, and again after a restart at 1000 s.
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
              summary: "A stock count did not match the orders and was corrected: check for other database writers"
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
            exp_annotations: {summary: "10% of purchases failed with a server error"}
      - eval_time: 6m
        alertname: FlashlockEventsWait
        exp_alerts:
          - exp_labels: {severity: warning, state: waiting}
            exp_annotations: {summary: "2000 events are undelivered: the receiver is slow or unreachable"}
  - interval: 5s
    input_series:
      - {series: 'flashlock_backlog_age_seconds{instance="a"}', values: "0+5x24"}
      - {series: 'flashlock_backlog_age_seconds{instance="b"}', values: "0+5x24"}
    alert_rule_test:
      - {eval_time: 80s, alertname: FlashlockBacklogOld, exp_alerts: []}
      - eval_time: 100s
        alertname: FlashlockBacklogOld
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations: {summary: "An accepted order has waited 1m 40s to be booked"}
