# Prometheus alert rules for nest-deliveries. With the option metrics.prefix, add the prefix to every metric name.
# Replace https://example.com by the address at which your operators read these docs.
groups:
  - name: nest-deliveries
    rules:
      - alert: DeliveriesWorkLost
        expr: max by (channel, handler) (deliveries_situation{harm="lost"}) == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: '{{ or $labels.handler $labels.channel }} has lost work'
          description: 'It stays undone until an operator acts. The dashboard shows the cause.'
          runbook_url: 'https://example.com/docs/operate.md#work-was-given-up'

      - alert: DeliveriesWorkLate
        expr: max by (channel, handler) (deliveries_situation{harm="late"}) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ or $labels.handler $labels.channel }} is late'
          description: 'Work has waited for half an hour, or for its lateAfter. It fails, is slow or paused, or does not run. The dashboard says which.'
          runbook_url: 'https://example.com/docs/operate.md#work-is-late'

      - alert: DeliveriesWorkAtRisk
        expr: max by (channel, handler) (max_over_time(deliveries_situation{harm="at_risk",sender=""}[4m])) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'The work of {{ or $labels.handler $labels.channel "the application" }} is at risk'
          description: 'Workers crash, a handler loops, a backlog will expire, or applications do not fit together. The dashboard says which.'
          runbook_url: 'https://example.com/docs/operate.md#work-is-at-risk'

      - alert: DeliveriesSenderAtRisk
        expr: |
          max by (sender) (deliveries_situation{harm="at_risk",sender!=""}) == 1
            unless on (sender) (deliveries_situation{severity="critical"} or deliveries_sender_failing{reason="unknown_kind"})
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'The last requests from {{ $labels.sender }} were refused'
          description: 'Its secret is probably wrong, though so few requests could also come from strangers.'
          runbook_url: 'https://example.com/docs/operate.md#nothing-is-received-from-a-sender'

      - alert: DeliveriesNotJudged
        expr: (group(deliveries_pending) unless group(deliveries_situation)) or min(deliveries_checks_omitted) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'No process can tell whether work is lost or late'
          description: 'A query takes too long, or the role lacks a right. Run the commands situation and doctor.'
          runbook_url: 'https://example.com/docs/operate.md#the-database-does-not-answer'

      - alert: DeliveriesCannotReachMost
        expr: |
          max by (channel) (deliveries_receivers_failing) >= 5
            and max by (channel) (deliveries_receivers_failing) > 0.5 * max by (channel) (deliveries_receivers_active)
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: 'Channel {{ $labels.channel }}: {{ $value }} receivers fail at once, more than half of them'
          description: 'Look at your own network first.'
          runbook_url: 'https://example.com/docs/operate.md#many-receivers-are-unreachable'

      - alert: DeliveriesReceiverDown
        # Channel "webhooks" sends to your customers' endpoints, who have to repair them. Exclude similar channels, too.
        expr: |
          max by (channel) (deliveries_longest_failure_seconds{channel!="webhooks"}) > 600
            and on (channel) max by (channel) (deliveries_failing_waiting) > 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: '{{ if eq $labels.channel "handlers" }}A handler has failed every run{{ else }}Channel {{ $labels.channel }}: a receiver has accepted nothing{{ end }} for {{ $value | humanizeDuration }}'
          description: 'The dashboard says which one, and what waits for it.'
          runbook_url: 'https://example.com/docs/operate.md#one-receiver-is-failing'

      - alert: DeliveriesStuck
        # Channel "webhooks" is left out, as above.
        expr: max by (channel) (deliveries_stuck{channel!="webhooks"}) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'Channel {{ $labels.channel }}: {{ $value }} deliveries keep failing'
          description: 'The dashboard names the handler or receiver, the error, and what waits behind them.'
          runbook_url: 'https://example.com/docs/operate.md#deliveries-are-stuck'

      - alert: DeliveriesChannelCannotSend
        # A delivery that succeeds by chance must not restart the five minutes.
        expr: max by (channel) (max_over_time(deliveries_cannot_send[2m])) == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: 'Channel {{ $labels.channel }} has paused itself'
          description: 'Its mail relay or broker is down, or rejects the login. The dashboard says which.'
          runbook_url: 'https://example.com/docs/operate.md#a-channel-is-paused'

      - alert: DeliveriesHandlerMissing
        expr: max(deliveries_unhandled) > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: '{{ $value }} deliveries wait for a handler that no process runs'
          description: 'It was removed or renamed, or its worker is down. The dashboard names it.'
          runbook_url: 'https://example.com/docs/operate.md#a-handler-is-missing'

      - alert: DeliveriesSenderRefused
        # A few refusals may come from strangers, so they are left to DeliveriesSenderAtRisk.
        expr: |
          max by (sender, reason) (deliveries_sender_failing{reason!="unknown_kind"}) == 1
            unless on (sender) (deliveries_situation{severity="warning"} unless on (sender) deliveries_situation{severity="critical"})
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: 'Nothing from {{ $labels.sender }} is received ({{ $labels.reason }})'
          description: 'Its secret is wrong, its messages cannot be stored, or its broker is not consumed.'
          runbook_url: 'https://example.com/docs/operate.md#nothing-is-received-from-a-sender'

      - alert: DeliveriesSenderIgnored
        expr: max by (sender) (deliveries_sender_failing{reason="unknown_kind"}) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'All messages from {{ $labels.sender }} are ignored'
          description: 'They have no kind, or no handler selects it. The sender does not repeat them.'
          runbook_url: 'https://example.com/docs/operate.md#nothing-is-received-from-a-sender'

      - alert: DeliveriesBacklogGrows
        # The last line leaves out handlers that work as planned, such as at their rate limit.
        expr: |
          min by (channel) (deliveries_due) > 1000
            and deriv(max by (channel) (deliveries_due)[15m:1m]) > 0
            unless on (channel) (deliveries_situation{kind="behind",severity="note"} unless on (channel) deliveries_situation{severity=~"warning|critical"})
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: 'Channel {{ $labels.channel }}: {{ $value | humanize }} deliveries are due, and more come than go'
          description: 'Raise concurrency, add a process, or look for a slow receiver.'
          runbook_url: 'https://example.com/docs/operate.md#a-channel-is-falling-behind'

      - alert: DeliveriesOverdue
        expr: |
          max by (channel) (deliveries_overdue_seconds) > 900
            unless max by (channel) (deliveries_paused) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Channel {{ $labels.channel }}: a delivery has been due for {{ $value | humanizeDuration }}, but no worker has claimed it'
          description: 'Workers are too slow, or cannot claim deliveries. The readiness check and the log show the reason.'
          runbook_url: 'https://example.com/docs/operate.md#a-channel-is-falling-behind'

      - alert: DeliveriesNothingAttempted
        expr: |
          max by (channel) (deliveries_overdue_seconds) > 300
            and sum by (channel) (increase(deliveries_attempts_total[5m])) == 0
            unless max by (channel) (deliveries_paused) == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: 'Channel {{ $labels.channel }}: deliveries are due, but there was no attempt for 5 minutes'
          description: 'No process sends this channel. Check the options run and workers, and the liveness of the processes.'
          runbook_url: 'https://example.com/docs/operate.md#no-worker-is-sending'

      - alert: DeliveriesFailing
        # Channel "webhooks" sends to your customers' endpoints, who have to fix failures themselves. Exclude similar channels, too.
        expr: |
          sum by (channel) (increase(deliveries_attempts_total{outcome="failed",channel!="webhooks"}[15m])) > 5
            and
          sum by (channel) (increase(deliveries_attempts_total{outcome="failed"}[15m]))
            > 0.05 * sum by (channel) (increase(deliveries_attempts_total{outcome=~"succeeded|failed"}[15m]))
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: 'Channel {{ $labels.channel }}: {{ $value | humanize }} deliveries failed within 15 minutes, more than 1 in 20'
          description: 'They are not sent until an operator retries them. The list of failed deliveries shows their errors.'
          runbook_url: 'https://example.com/docs/operate.md#a-receiver-rejects-every-message'

      - alert: DeliveriesLeaseLost
        expr: sum by (channel) (increase(deliveries_attempts_total{outcome="lease_lost"}[15m])) > 5
        labels:
          severity: warning
        annotations:
          summary: 'Channel {{ $labels.channel }}: {{ $value | humanize }} outcomes within 15 minutes came after their lease had expired'
          description: 'Those deliveries were sent twice. Processes freeze, PostgreSQL is slow, or a channel ignores its abort signal. Cancelled deliveries in flight count, too.'
          runbook_url: 'https://example.com/docs/operate.md#deliveries-are-sent-twice'

      - alert: DeliveriesNotListening
        expr: sum(deliveries_listen_state{state=~"connecting|deaf"}) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: '{{ $value }} processes receive no notifications'
          description: 'Deliveries recorded by other processes wait for the next poll. State deaf: LISTEN uses a pooler in transaction mode; configure a direct connection.'
          runbook_url: 'https://example.com/docs/operate.md#new-deliveries-start-a-second-late'

      - alert: DeliveriesCleanUpNotRun
        expr: time() - max(deliveries_clean_up_timestamp_seconds) > 3600
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Clean-up has not completed for {{ $value | humanizeDuration }}'
          description: 'The tables are growing. The log shows why clean-up failed, unless cleanUpInterval is false in every process.'
          runbook_url: 'https://example.com/docs/operate.md#clean-up-does-not-run'

      - alert: DeliveriesCleanUpNeverRun
        expr: group(deliveries_attempts_total) unless group(deliveries_clean_up_timestamp_seconds)
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'No process has completed a clean-up since it started'
          description: 'The tables are growing. The log shows why clean-up failed, unless cleanUpInterval is false in every process.'
          runbook_url: 'https://example.com/docs/operate.md#clean-up-does-not-run'

      - alert: DeliveriesNotCounted
        expr: group by (channel) (deliveries_attempts_total) unless group by (channel) (deliveries_pending)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Channel {{ $labels.channel }}: pending deliveries cannot be counted'
          description: 'PostgreSQL does not respond within 5 seconds. Alerts for pending deliveries do not work in the meantime.'
          runbook_url: 'https://example.com/docs/operate.md#the-database-does-not-answer'

      - alert: DeliveriesMetricsMissing
        expr: absent(deliveries_attempts_total)
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: 'No process exports delivery metrics'
          description: 'No process is running or scraped, or metrics are turned off.'
          runbook_url: 'https://example.com/docs/operate.md#there-are-no-metrics'

      - alert: DeliveriesPaused
        expr: max by (channel) (deliveries_paused) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'Channel {{ $labels.channel }} has been paused for an hour'
          description: 'An operator may have forgotten to resume it, or a login is being rejected. Deliveries wait until their maxAge, and then fail.'
          runbook_url: 'https://example.com/docs/operate.md#a-channel-is-paused'

      - alert: DeliveriesOldTransaction
        expr: max(deliveries_oldest_transaction_age_seconds) > 1800
        labels:
          severity: warning
        annotations:
          summary: 'A transaction has been open for {{ $value | humanizeDuration }}'
          description: 'Vacuum cannot remove newer dead rows, so claims become slower. Find the transaction by xact_start in pg_stat_activity.'
          runbook_url: 'https://example.com/docs/operate.md#a-transaction-stays-open'
