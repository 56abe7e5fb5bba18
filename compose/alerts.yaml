# What an operator has to see to. docs/operations.md says what to do for each.
groups:
  - name: flashlock
    rules:
      - alert: FlashlockDown
        expr: up{job="flashlock"} == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
      - alert: FlashlockDatabaseAway
        expr: flashlock_database_up == 0
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot reach its database: nothing is sold"
      # Counts from a minute before a sale opens, so this must not wait for long.
      - alert: FlashlockGateNotFilled
        expr: flashlock_gates_not_ready > 0
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} sales that are open, or open within a minute, have no gate: see /readyz of {{ $labels.instance }}"
      - alert: FlashlockStockCorrected
        # A process that has just started may begin with 1, which is no increase.
        expr: |
          increase(flashlock_stock_corrections_total[10m]) > 0
            or (flashlock_stock_corrections_total > 0 and time() - process_start_time_seconds < 600)
        labels: {severity: critical}
        annotations:
          summary: "stock did not fit the orders and was corrected: something else writes to the database"
      - alert: FlashlockUnreadableRows
        expr: max_over_time(flashlock_unreadable_rows[10m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} database rows cannot be read: see the log of {{ $labels.instance }}"
      - alert: FlashlockDeadLetters
        expr: max without (instance) (flashlock_outbox_events{state="dead"}) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} events were refused by their receiver for good"
      - alert: FlashlockEventsWait
        expr: |
          max without (instance) (flashlock_outbox_events{state="waiting"}) > 1000
            or max without (instance) (flashlock_outbox_events{state="waiting"}) > 0
              unless on () sum(increase(flashlock_event_deliveries_total{result="delivered"}[5m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} events wait: their receiver is slow, or out of reach"
      - alert: FlashlockLockServerForgot
        expr: |
          increase(flashlock_fence_generations_total[10m]) > 0
            or (flashlock_fence_generations_total > 0 and time() - process_start_time_seconds < 600)
        labels: {severity: warning}
        annotations:
          summary: "a lock server has lost its counter: it restarted without its data, or is a new one"
      - alert: FlashlockBuyersTurnedAway
        expr: |
          sum(rate(flashlock_purchases_total{outcome=~"busy|conflict|unavailable|outcome-unknown|internal"}[1m]))
            / sum(rate(flashlock_purchases_total[1m])) > 0.05
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the purchases got no decision"
