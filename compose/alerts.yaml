# Prometheus alerting rules. docs/operations.md describes how to respond to each alert.
groups:
  - name: flashlock
    rules:
      - alert: FlashlockDown
        expr: up{job="flashlock"} == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is not responding"
      - alert: FlashlockDatabaseAway
        expr: flashlock_database_up == 0
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot reach its database, so it cannot commit orders"
      - alert: FlashlockWritesFailing
        expr: flashlock_database_writes_failing == 1
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: "The database keeps refusing writes: see /readyz on {{ $labels.instance }}"
      # The gauge rises one minute before a sale opens, so the alert must fire quickly.
      - alert: FlashlockGateNotFilled
        expr: flashlock_gates_not_ready > 0
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} open or imminent sales have no stock loaded in Redis: see /readyz on {{ $labels.instance }}"
      - alert: FlashlockDataAtRisk
        expr: flashlock_durability_alarms > 0
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: "A server has lost confirmed orders, or could lose them, so sales are paused or refused: see /readyz on {{ $labels.instance }}"
      - alert: FlashlockSaleUnservable
        expr: flashlock_activities_unservable > 0
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} lacks an option or a server for a sale: see its /readyz"
      - alert: FlashlockBacklogOld
        expr: max without (instance) (flashlock_backlog_age_seconds) > 60
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: "An accepted order has waited {{ $value | humanizeDuration }} to be booked"
      - alert: FlashlockJobStalled
        expr: flashlock_job_stalled == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "The job {{ $labels.name }} has work but makes no progress: see /readyz on {{ $labels.instance }}"
      - alert: FlashlockStockCorrected
        # The first sample of a new process may already be 1, which increase() would miss.
        expr: |
          increase(flashlock_stock_corrections_total[10m]) > 0
            or (flashlock_stock_corrections_total > 0 and time() - process_start_time_seconds < 600)
        labels: {severity: critical}
        annotations:
          summary: "A stock count did not match the orders and was corrected: check for other database writers"
      - alert: FlashlockUnreadableRows
        expr: max_over_time(flashlock_unreadable_rows[10m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} database rows cannot be read: see the log of {{ $labels.instance }}"
      - alert: FlashlockDeadLetters
        expr: max without (instance) (flashlock_outbox_events{state="dead"}) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} events exhausted their retries and became dead letters"
      - alert: FlashlockEventsWait
        expr: |
          max without (instance) (flashlock_outbox_events{state="waiting"}) > 1000
            or max without (instance) (flashlock_outbox_events{state="waiting"}) > 0
              unless on () sum(increase(flashlock_event_deliveries_total{result="delivered"}[5m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} events are undelivered: the receiver is slow or unreachable"
      - alert: FlashlockLockServerForgot
        expr: |
          increase(flashlock_fence_generations_total[10m]) > 0
            or (flashlock_fence_generations_total > 0 and time() - process_start_time_seconds < 600)
        labels: {severity: warning}
        annotations:
          summary: "A lock server lost its fencing token counter: it lost its data or was replaced"
      - alert: FlashlockBuyersTurnedAway
        expr: |
          sum(rate(flashlock_purchases_total{outcome=~"busy|conflict|unavailable|outcome-unknown|internal"}[1m]))
            / sum(rate(flashlock_purchases_total[1m])) > 0.05
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of purchases failed with a server error"
