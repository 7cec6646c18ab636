# Prometheus alert rules for nest-deliveries. With the option metrics.prefix, add the prefix to every metric name.
# Replace https://example.com by the address at which your operators read these docs.
groups:
  - name: nest-deliveries
    # Keep the alerts after the recording rules, in one group, so that they read the values of the same evaluation.
    rules:
      # The queue of each process. It is kept after the process has ended, for as long as its attempts still count.
      - record: process:deliveries_queue_info:last15m
        expr: |
          topk without (queue, queue_id) (1,
            deliveries_queue_info or ignoring (queue, queue_id) last_over_time(deliveries_queue_info[15m]))

      # Each of these rules sums up the processes of a queue. "ignoring" lists the metric's own labels, so the join uses all labels that
      # your Prometheus gives a process. The line with "or" keeps processes without deliveries_queue_info, which form one queue without a name.
      - record: queue:deliveries_situation:max
        expr: |
          max by (queue, queue_id, kind, severity, harm, channel, handler, sender) (
            deliveries_situation * ignoring (queue, queue_id, kind, severity, harm, channel, handler, sender) group_left (queue, queue_id) process:deliveries_queue_info:last15m
            or ignoring (queue, queue_id) deliveries_situation)

      - record: queue:deliveries_situation:at_risk4m
        expr: |
          max by (queue, queue_id, channel, handler) (
            max_over_time(deliveries_situation{harm="at_risk",sender=""}[4m]) * ignoring (queue, queue_id, kind, severity, harm, channel, handler, sender) group_left (queue, queue_id) process:deliveries_queue_info:last15m
            or ignoring (queue, queue_id) max_over_time(deliveries_situation{harm="at_risk",sender=""}[4m]))

      - record: queue:deliveries_checks_omitted:min
        expr: |
          min by (queue, queue_id) (
            deliveries_checks_omitted * ignoring (queue, queue_id) group_left (queue, queue_id) process:deliveries_queue_info:last15m
            or ignoring (queue, queue_id) deliveries_checks_omitted)

      - record: queue:deliveries_pending:max
        expr: |
          max by (queue, queue_id, channel) (
            deliveries_pending * ignoring (queue, queue_id, channel) group_left (queue, queue_id) process:deliveries_queue_info:last15m
            or ignoring (queue, queue_id) deliveries_pending)

      - record: queue:deliveries_due:min
        expr: |
          min by (queue, queue_id, channel) (
            deliveries_due * ignoring (queue, queue_id, channel) group_left (queue, queue_id) process:deliveries_queue_info:last15m
            or ignoring (queue, queue_id) deliveries_due)

      - record: queue:deliveries_due:max
        expr: |
          max by (queue, queue_id, channel) (
            deliveries_due * ignoring (queue, queue_id, channel) group_left (queue, queue_id) process:deliveries_queue_info:last15m
            or ignoring (queue, queue_id) deliveries_due)

      - record: queue:deliveries_overdue_seconds:max
        expr: |
          max by (queue, queue_id, channel) (
            deliveries_overdue_seconds * ignoring (queue, queue_id, channel) group_left (queue, queue_id) process:deliveries_queue_info:last15m
            or ignoring (queue, queue_id) deliveries_overdue_seconds)

      - record: queue:deliveries_paused:max
        expr: |
          max by (queue, queue_id, channel) (
            deliveries_paused * ignoring (queue, queue_id, channel) group_left (queue, queue_id) process:deliveries_queue_info:last15m
            or ignoring (queue, queue_id) deliveries_paused)

      - record: queue:deliveries_cannot_send:max2m
        expr: |
          max by (queue, queue_id, channel) (
            max_over_time(deliveries_cannot_send[2m]) * ignoring (queue, queue_id, channel) group_left (queue, queue_id) process:deliveries_queue_info:last15m
            or ignoring (queue, queue_id) max_over_time(deliveries_cannot_send[2m]))

      - record: queue:deliveries_unhandled:max
        expr: |
          max by (queue, queue_id) (
            deliveries_unhandled * ignoring (queue, queue_id) group_left (queue, queue_id) process:deliveries_queue_info:last15m
            or ignoring (queue, queue_id) deliveries_unhandled)

      - record: queue:deliveries_stuck:max
        expr: |
          max by (queue, queue_id, channel) (
            deliveries_stuck * ignoring (queue, queue_id, channel) group_left (queue, queue_id) process:deliveries_queue_info:last15m
            or ignoring (queue, queue_id) deliveries_stuck)

      - record: queue:deliveries_handler_stuck:max
        expr: |
          max by (queue, queue_id, channel, handler) (
            deliveries_handler_stuck * ignoring (queue, queue_id, channel, handler) group_left (queue, queue_id) process:deliveries_queue_info:last15m
            or ignoring (queue, queue_id) deliveries_handler_stuck)

      - record: queue:deliveries_handler_failure_seconds:max
        expr: |
          max by (queue, queue_id, channel, handler) (
            deliveries_handler_failure_seconds * ignoring (queue, queue_id, channel, handler) group_left (queue, queue_id) process:deliveries_queue_info:last15m
            or ignoring (queue, queue_id) deliveries_handler_failure_seconds)

      - record: queue:deliveries_handler_oldest_pending_age_seconds:max
        expr: |
          max by (queue, queue_id, channel, handler) (
            deliveries_handler_oldest_pending_age_seconds * ignoring (queue, queue_id, channel, handler) group_left (queue, queue_id) process:deliveries_queue_info:last15m
            or ignoring (queue, queue_id) deliveries_handler_oldest_pending_age_seconds)

      - record: queue:deliveries_receivers_failing:max
        expr: |
          max by (queue, queue_id, channel) (
            deliveries_receivers_failing * ignoring (queue, queue_id, channel) group_left (queue, queue_id) process:deliveries_queue_info:last15m
            or ignoring (queue, queue_id) deliveries_receivers_failing)

      - record: queue:deliveries_receivers_active:max
        expr: |
          max by (queue, queue_id, channel) (
            deliveries_receivers_active * ignoring (queue, queue_id, channel) group_left (queue, queue_id) process:deliveries_queue_info:last15m
            or ignoring (queue, queue_id) deliveries_receivers_active)

      - record: queue:deliveries_longest_failure_seconds:max
        expr: |
          max by (queue, queue_id, channel) (
            deliveries_longest_failure_seconds * ignoring (queue, queue_id, channel) group_left (queue, queue_id) process:deliveries_queue_info:last15m
            or ignoring (queue, queue_id) deliveries_longest_failure_seconds)

      - record: queue:deliveries_failing_waiting:max
        expr: |
          max by (queue, queue_id, channel) (
            deliveries_failing_waiting * ignoring (queue, queue_id, channel) group_left (queue, queue_id) process:deliveries_queue_info:last15m
            or ignoring (queue, queue_id) deliveries_failing_waiting)

      - record: queue:deliveries_sender_failing:max
        expr: |
          max by (queue, queue_id, sender, reason) (
            deliveries_sender_failing * ignoring (queue, queue_id, sender, reason) group_left (queue, queue_id) process:deliveries_queue_info:last15m
            or ignoring (queue, queue_id) deliveries_sender_failing)

      - record: queue:deliveries_attempts_total:increase5m
        expr: |
          sum by (queue, queue_id, channel) (
            increase(deliveries_attempts_total[5m]) * ignoring (queue, queue_id, channel, outcome) group_left (queue, queue_id) process:deliveries_queue_info:last15m
            or ignoring (queue, queue_id) increase(deliveries_attempts_total[5m]))

      - record: queue:deliveries_attempts_total:increase15m
        expr: |
          sum by (queue, queue_id, channel, outcome) (
            increase(deliveries_attempts_total[15m]) * ignoring (queue, queue_id, channel, outcome) group_left (queue, queue_id) process:deliveries_queue_info:last15m
            or ignoring (queue, queue_id) increase(deliveries_attempts_total[15m]))

      - record: job:deliveries_attempts_total:present
        expr: |
          group by (queue, queue_id, job, channel) (
            deliveries_attempts_total * ignoring (queue, queue_id, channel, outcome) group_left (queue, queue_id) process:deliveries_queue_info:last15m
            or ignoring (queue, queue_id) deliveries_attempts_total)

      - record: job:deliveries_attempts_total:new
        expr: |
          job:deliveries_attempts_total:present
            unless on (job, queue, queue_id) job:deliveries_attempts_total:present offset 2h

      - record: queue:deliveries_listen_state:sum
        expr: |
          sum by (queue, queue_id, state) (
            deliveries_listen_state * ignoring (queue, queue_id, state) group_left (queue, queue_id) process:deliveries_queue_info:last15m
            or ignoring (queue, queue_id) deliveries_listen_state)

      - record: queue:deliveries_clean_up_timestamp_seconds:max
        expr: |
          max by (queue, queue_id) (
            deliveries_clean_up_timestamp_seconds * ignoring (queue, queue_id) group_left (queue, queue_id) process:deliveries_queue_info:last15m
            or ignoring (queue, queue_id) deliveries_clean_up_timestamp_seconds)

      - record: queue:deliveries_oldest_transaction_age_seconds:max
        expr: |
          max by (queue, queue_id) (
            deliveries_oldest_transaction_age_seconds * ignoring (queue, queue_id) group_left (queue, queue_id) process:deliveries_queue_info:last15m
            or ignoring (queue, queue_id) deliveries_oldest_transaction_age_seconds)

      - alert: DeliveriesWorkLost
        expr: max by (queue, queue_id, channel, handler) (queue:deliveries_situation:max{harm="lost"}) == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: '{{ with $labels.queue }}{{ . }}: {{ end }}{{ or $labels.handler $labels.channel }} has lost work'
          description: 'It stays undone until an operator acts. The dashboard shows the cause.'
          runbook_url: 'https://example.com/docs/operations/runbooks.md#work-was-given-up'

      - alert: DeliveriesWorkLate
        expr: max by (queue, queue_id, channel, handler) (queue:deliveries_situation:max{harm="late"}) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ with $labels.queue }}{{ . }}: {{ end }}{{ or $labels.handler $labels.channel }} is late'
          description:
            'Work has waited for half an hour, or for its lateAfter. It fails, is slow or paused, or does not run. The
            dashboard says which.'
          runbook_url: 'https://example.com/docs/operations/runbooks.md#work-is-late'

      - alert: DeliveriesWorkAtRisk
        expr: queue:deliveries_situation:at_risk4m == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary:
            '{{ with $labels.queue }}{{ . }}: {{ end }}The work of {{ or $labels.handler $labels.channel "the
            application" }} is at risk'
          description:
            'Workers crash, a handler loops, a backlog will expire, a webhook format fails, or applications do not fit
            together. The dashboard says which.'
          runbook_url: 'https://example.com/docs/operations/runbooks.md#work-is-at-risk'

      - alert: DeliveriesSenderAtRisk
        expr: |
          max by (queue, queue_id, sender) (queue:deliveries_situation:max{harm="at_risk",sender!=""}) == 1
            unless on (queue, queue_id, sender) (queue:deliveries_situation:max{severity="critical"} or queue:deliveries_sender_failing:max{reason="unknown_kind"})
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: '{{ with $labels.queue }}{{ . }}: {{ end }}The last requests from {{ $labels.sender }} were refused'
          description: 'Its secret is probably wrong, though so few requests could also come from strangers.'
          runbook_url: 'https://example.com/docs/operations/runbooks.md#nothing-is-received-from-a-sender'

      - alert: DeliveriesNotJudged
        expr: |
          (group by (queue, queue_id) (queue:deliveries_pending:max) unless on (queue, queue_id) queue:deliveries_situation:max)
            or queue:deliveries_checks_omitted:min > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: '{{ with $labels.queue }}{{ . }}: {{ end }}No process can tell whether work is lost or late'
          description: 'A query takes too long, or the role lacks a right. Run the commands situation and doctor.'
          runbook_url: 'https://example.com/docs/operations/runbooks.md#the-database-does-not-answer'

      - alert: DeliveriesCannotReachMost
        expr: |
          queue:deliveries_receivers_failing:max >= 5
            and queue:deliveries_receivers_failing:max > 0.5 * queue:deliveries_receivers_active:max
        for: 2m
        labels:
          severity: critical
        annotations:
          summary:
            '{{ with $labels.queue }}{{ . }}: {{ end }}Channel {{ $labels.channel }}: {{ $value }} receivers fail at
            once, more than half of them'
          description: 'Look at your own network first.'
          runbook_url: 'https://example.com/docs/operations/runbooks.md#many-receivers-are-unreachable'

      - alert: DeliveriesReceiverDown
        # Channel "webhooks" sends to your customers' endpoints, who have to repair them. Exclude similar channels, too.
        # An outage of the mail relay is one alert for the channel, instead of one for each email handler.
        expr: |
          (queue:deliveries_handler_failure_seconds:max > 600 and queue:deliveries_handler_oldest_pending_age_seconds:max > 0
              unless on (queue, queue_id, channel) queue:deliveries_situation:max{kind="receiver_fails",channel="email.handlers",handler=""})
            or on (queue, queue_id, channel)
            (queue:deliveries_longest_failure_seconds:max{channel!="webhooks"} > 600 and queue:deliveries_failing_waiting:max > 0)
        for: 2m
        labels:
          severity: warning
        annotations:
          summary:
            '{{ with $labels.queue }}{{ . }}: {{ end }}{{ if $labels.handler }}Handler {{ $labels.handler }} has failed
            every run{{ else if eq $labels.channel "handlers" }}A handler has failed every run{{ else }}Channel {{
            $labels.channel }}: a receiver has accepted nothing{{ end }} for {{ $value | humanizeDuration }}'
          description:
            'The dashboard {{ if $labels.handler }}shows the error{{ else }}says which one{{ end }}, and what waits for
            it.'
          runbook_url: 'https://example.com/docs/operations/runbooks.md#one-receiver-is-failing'

      - alert: DeliveriesStuck
        # Channel "webhooks" is left out, and an outage of the mail relay is one alert, as above.
        expr: |
          (queue:deliveries_handler_stuck:max > 0
              unless on (queue, queue_id, channel) queue:deliveries_situation:max{kind="receiver_fails",channel="email.handlers",handler=""})
            or on (queue, queue_id, channel) queue:deliveries_stuck:max{channel!="webhooks"} > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary:
            '{{ with $labels.queue }}{{ . }}: {{ end }}{{ with $labels.handler }}Handler {{ . }}{{ else }}Channel {{
            $labels.channel }}{{ end }}: {{ $value }} deliveries keep failing'
          description:
            'The dashboard names {{ if not $labels.handler }}the handler or receiver, {{ end }}the error, and what waits
            behind them.'
          runbook_url: 'https://example.com/docs/operations/runbooks.md#deliveries-are-stuck'

      - alert: DeliveriesChannelCannotSend
        # It takes the maximum of two minutes, because a delivery that succeeds by chance must not restart the five.
        expr: queue:deliveries_cannot_send:max2m == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: '{{ with $labels.queue }}{{ . }}: {{ end }}Channel {{ $labels.channel }} has paused itself'
          description: 'Its mail relay or broker is down, or rejects the login. The dashboard says which.'
          runbook_url: 'https://example.com/docs/operations/runbooks.md#a-channel-is-paused'

      - alert: DeliveriesHandlerMissing
        expr: queue:deliveries_unhandled:max > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary:
            '{{ with $labels.queue }}{{ . }}: {{ end }}{{ $value }} deliveries wait for a handler that no process runs'
          description: 'It was removed or renamed, or its worker is down. The dashboard names it.'
          runbook_url: 'https://example.com/docs/operations/runbooks.md#a-handler-is-missing'

      - alert: DeliveriesSenderRefused
        # A few refusals may come from strangers, so they are left to DeliveriesSenderAtRisk.
        expr: |
          queue:deliveries_sender_failing:max{reason!="unknown_kind"} == 1
            unless on (queue, queue_id, sender) (
              queue:deliveries_situation:max{severity="warning"}
                unless on (queue, queue_id, sender) queue:deliveries_situation:max{severity="critical"})
        for: 5m
        labels:
          severity: critical
        annotations:
          summary:
            '{{ with $labels.queue }}{{ . }}: {{ end }}Nothing from {{ $labels.sender }} is received ({{ $labels.reason
            }})'
          description: 'Its secret is wrong, its messages cannot be stored, or its broker is not consumed.'
          runbook_url: 'https://example.com/docs/operations/runbooks.md#nothing-is-received-from-a-sender'

      - alert: DeliveriesSenderIgnored
        expr: max by (queue, queue_id, sender) (queue:deliveries_sender_failing:max{reason="unknown_kind"}) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ with $labels.queue }}{{ . }}: {{ end }}All messages from {{ $labels.sender }} are ignored'
          description: 'They have no kind, or no handler selects it. The sender does not repeat them.'
          runbook_url: 'https://example.com/docs/operations/runbooks.md#nothing-is-received-from-a-sender'

      - alert: DeliveriesBacklogGrows
        # The last part leaves out handlers that work as planned, such as at their rate limit.
        expr: |
          queue:deliveries_due:min > 1000
            and deriv(queue:deliveries_due:max[15m]) > 0
            unless on (queue, queue_id, channel) (
              queue:deliveries_situation:max{kind="behind",severity="note"}
                unless on (queue, queue_id, channel) queue:deliveries_situation:max{severity=~"warning|critical"})
        for: 15m
        labels:
          severity: warning
        annotations:
          summary:
            '{{ with $labels.queue }}{{ . }}: {{ end }}Channel {{ $labels.channel }}: {{ $value | humanize }} deliveries
            are due, and more come than go'
          description: 'Raise concurrency, add a process, or look for a slow receiver.'
          runbook_url: 'https://example.com/docs/operations/runbooks.md#a-channel-is-falling-behind'

      - alert: DeliveriesOverdue
        expr: queue:deliveries_overdue_seconds:max > 900 unless queue:deliveries_paused:max == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary:
            '{{ with $labels.queue }}{{ . }}: {{ end }}Channel {{ $labels.channel }}: a delivery has been due for {{
            $value | humanizeDuration }}, but no worker has claimed it'
          description:
            'Workers are too slow, or cannot claim deliveries. The readiness check and the log show the reason.'
          runbook_url: 'https://example.com/docs/operations/runbooks.md#a-channel-is-falling-behind'

      - alert: DeliveriesNothingAttempted
        expr: |
          queue:deliveries_overdue_seconds:max > 300
            and queue:deliveries_attempts_total:increase5m == 0
            unless queue:deliveries_paused:max == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary:
            '{{ with $labels.queue }}{{ . }}: {{ end }}Channel {{ $labels.channel }}: deliveries are due, but there was
            no attempt for 5 minutes'
          description:
            'No process sends this channel. Check the options run and workers, and the liveness of the processes.'
          runbook_url: 'https://example.com/docs/operations/runbooks.md#no-worker-is-sending'

      - alert: DeliveriesFailing
        # Channel "webhooks" sends to your customers' endpoints, who have to fix failures themselves. Exclude similar channels, too.
        expr: |
          sum without (outcome) (queue:deliveries_attempts_total:increase15m{outcome="failed",channel!="webhooks"}) > 5
            and sum without (outcome) (queue:deliveries_attempts_total:increase15m{outcome="failed"})
              > 0.05 * sum without (outcome) (queue:deliveries_attempts_total:increase15m{outcome=~"succeeded|failed"})
        for: 5m
        labels:
          severity: critical
        annotations:
          summary:
            '{{ with $labels.queue }}{{ . }}: {{ end }}Channel {{ $labels.channel }}: {{ $value | humanize }} deliveries
            failed within 15 minutes, more than 1 in 20'
          description:
            'They are not sent until an operator retries them. The list of failed deliveries shows their errors.'
          runbook_url: 'https://example.com/docs/operations/runbooks.md#a-receiver-rejects-every-message'

      - alert: DeliveriesLeaseLost
        expr: sum without (outcome) (queue:deliveries_attempts_total:increase15m{outcome="lease_lost"}) > 5
        labels:
          severity: warning
        annotations:
          summary:
            '{{ with $labels.queue }}{{ . }}: {{ end }}Channel {{ $labels.channel }}: {{ $value | humanize }} outcomes
            within 15 minutes came after their lease had expired'
          description:
            'Those deliveries were sent twice. Processes freeze, PostgreSQL is slow, or a channel ignores its abort
            signal. Cancelled deliveries in flight count, too.'
          runbook_url: 'https://example.com/docs/operations/runbooks.md#deliveries-are-sent-twice'

      - alert: DeliveriesNotListening
        expr: sum without (state) (queue:deliveries_listen_state:sum{state=~"connecting|deaf"}) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: '{{ with $labels.queue }}{{ . }}: {{ end }}{{ $value }} processes receive no notifications'
          description:
            'Deliveries recorded by other processes wait for the next poll. State deaf: LISTEN uses a pooler in
            transaction mode; configure a direct connection.'
          runbook_url: 'https://example.com/docs/operations/runbooks.md#new-deliveries-start-a-second-late'

      - alert: DeliveriesCleanUpNotRun
        expr: time() - queue:deliveries_clean_up_timestamp_seconds:max > 3600
        for: 5m
        labels:
          severity: warning
        annotations:
          summary:
            '{{ with $labels.queue }}{{ . }}: {{ end }}Clean-up has not completed for {{ $value | humanizeDuration }}'
          description:
            'The tables are growing. The log shows why clean-up failed, unless cleanUpInterval is false in every
            process.'
          runbook_url: 'https://example.com/docs/operations/runbooks.md#clean-up-does-not-run'

      - alert: DeliveriesCleanUpNeverRun
        expr:
          group by (queue, queue_id) (job:deliveries_attempts_total:present) unless
          queue:deliveries_clean_up_timestamp_seconds:max
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: '{{ with $labels.queue }}{{ . }}: {{ end }}No process has completed a clean-up since it started'
          description:
            'The tables are growing. The log shows why clean-up failed, unless cleanUpInterval is false in every
            process.'
          runbook_url: 'https://example.com/docs/operations/runbooks.md#clean-up-does-not-run'

      - alert: DeliveriesNotCounted
        expr:
          group by (queue, queue_id, channel) (job:deliveries_attempts_total:present) unless
          queue:deliveries_pending:max
        for: 5m
        labels:
          severity: warning
        annotations:
          summary:
            '{{ with $labels.queue }}{{ . }}: {{ end }}Channel {{ $labels.channel }}: pending deliveries cannot be
            counted'
          description:
            'PostgreSQL does not respond within 5 seconds. Alerts for pending deliveries do not work in the meantime.'
          runbook_url: 'https://example.com/docs/operations/runbooks.md#the-database-does-not-answer'

      - alert: DeliveriesMetricsMissing
        # A queue that was there in the last hour is gone. If its job has a new queue instead, it was renamed, moved or rolled back.
        expr: |
          group by (queue, queue_id) (
            last_over_time(job:deliveries_attempts_total:present{queue!=""}[1h])
              unless on (queue, queue_id) job:deliveries_attempts_total:present
              unless on (job, queue_id) job:deliveries_attempts_total:new
              unless on (job) (job:deliveries_attempts_total:new and on (job) job:deliveries_attempts_total:present offset 2h))
            or on () absent(deliveries_attempts_total)
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: '{{ with $labels.queue }}{{ . }}: {{ end }}No process exports delivery metrics'
          description: 'No process is running or scraped, or metrics are turned off.'
          runbook_url: 'https://example.com/docs/operations/runbooks.md#there-are-no-metrics'

      - alert: DeliveriesPaused
        expr: queue:deliveries_paused:max == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: '{{ with $labels.queue }}{{ . }}: {{ end }}Channel {{ $labels.channel }} has been paused for an hour'
          description:
            'An operator may have forgotten to resume it, or a login is being rejected. Deliveries wait until their
            maxAge, and then fail.'
          runbook_url: 'https://example.com/docs/operations/runbooks.md#a-channel-is-paused'

      - alert: DeliveriesOldTransaction
        expr: queue:deliveries_oldest_transaction_age_seconds:max > 1800
        labels:
          severity: warning
        annotations:
          summary:
            '{{ with $labels.queue }}{{ . }}: {{ end }}A transaction has been open for {{ $value | humanizeDuration }}'
          description:
            'Vacuum cannot remove newer dead rows, so claims become slower. Find the transaction by xact_start in
            pg_stat_activity.'
          runbook_url: 'https://example.com/docs/operations/runbooks.md#a-transaction-stays-open'
