# Run by alerts.slow.spec.ts: promtool test rules alert-rules.test.yml
rule_files: [../../docs/observability/alert-rules.yml]
evaluation_interval: 1m
tests:
  # Hooli fails from the beginning. Two replicas report the same.
  - interval: 1m
    input_series:
      - { series: 'deliveries_longest_failure_seconds{channel="partners",instance="a"}', values: '0+60x30' }
      - { series: 'deliveries_longest_failure_seconds{channel="partners",instance="b"}', values: '0+60x30' }
      - { series: 'deliveries_longest_failure_seconds{channel="webhooks",instance="a"}', values: '0+60x30' }
      - { series: 'deliveries_longest_failure_seconds{channel="idle",instance="a"}', values: '0+60x30' }
      - { series: 'deliveries_failing_waiting{channel="partners",instance="a"}', values: '0+12x30' }
      - { series: 'deliveries_failing_waiting{channel="webhooks",instance="a"}', values: '0+12x30' }
      - { series: 'deliveries_failing_waiting{channel="idle",instance="a"}', values: '0x30' }
    alert_rule_test:
      - { eval_time: 10m, alertname: DeliveriesReceiverDown, exp_alerts: [] }
      - eval_time: 20m
        alertname: DeliveriesReceiverDown
        exp_alerts:
          - exp_labels: { severity: warning, channel: partners }
            exp_annotations:
              summary: 'Channel partners: a receiver has accepted nothing for 20m 0s'
              description: 'The dashboard says which one, and what waits for it.'
              runbook_url: 'https://example.com/docs/operations/runbooks.md#one-receiver-is-failing'

  # 4 of 5 fail: too few to suspect the own network. Then 31 of 40.
  - interval: 1m
    input_series:
      - { series: 'deliveries_receivers_failing{channel="partners",instance="a"}', values: '4x10 31x20' }
      - { series: 'deliveries_receivers_active{channel="partners",instance="a"}', values: '5x10 40x20' }
    alert_rule_test:
      - { eval_time: 9m, alertname: DeliveriesCannotReachMost, exp_alerts: [] }
      - eval_time: 20m
        alertname: DeliveriesCannotReachMost
        exp_alerts:
          - exp_labels: { severity: critical, channel: partners }
            exp_annotations:
              summary: 'Channel partners: 31 receivers fail at once, more than half of them'
              description: 'Look at your own network first.'
              runbook_url: 'https://example.com/docs/operations/runbooks.md#many-receivers-are-unreachable'

  # One backlog grows, another one shrinks.
  - interval: 1m
    input_series:
      - { series: 'deliveries_due{channel="push",instance="a"}', values: '900+50x40' }
      - { series: 'deliveries_due{channel="email",instance="a"}', values: '9000-50x40' }
    alert_rule_test:
      - { eval_time: 10m, alertname: DeliveriesBacklogGrows, exp_alerts: [] }
      - eval_time: 30m
        alertname: DeliveriesBacklogGrows
        exp_alerts:
          - exp_labels: { severity: warning, channel: push }
            exp_annotations:
              summary: 'Channel push: 2.4k deliveries are due, and more come than go'
              description: 'Raise concurrency, add a process, or look for a slow receiver.'
              runbook_url: 'https://example.com/docs/operations/runbooks.md#a-channel-is-falling-behind'

  # The backlog of handlers grows as planned, and after half an hour a warning appears too.
  - interval: 1m
    input_series:
      - { series: 'deliveries_due{channel="handlers"}', values: '900+50x60' }
      - { series: 'deliveries_situation{channel="handlers",kind="behind",severity="note"}', values: '1x60' }
      - { series: 'deliveries_situation{channel="handlers",kind="behind",severity="warning"}', values: '_x31 1x29' }
    promql_expr_test:
      - { expr: 'group(ALERTS{alertname="DeliveriesBacklogGrows"})', eval_time: 30m, exp_samples: [] }
      - expr: 'group(ALERTS{alertname="DeliveriesBacklogGrows",alertstate="firing"})'
        eval_time: 50m
        exp_samples: [{ labels: '{}', value: 1 }]

  # No worker sends: deliveries are overdue, and there are no attempts.
  - interval: 1m
    input_series:
      - { series: 'deliveries_overdue_seconds{channel="push",instance="a"}', values: '0+60x30' }
      - { series: 'deliveries_attempts_total{channel="push",outcome="succeeded",instance="a"}', values: '7x30' }
    alert_rule_test:
      - { eval_time: 5m, alertname: DeliveriesNothingAttempted, exp_alerts: [] }
      - eval_time: 20m
        alertname: DeliveriesNothingAttempted
        exp_alerts:
          - exp_labels: { severity: critical, channel: push }
            exp_annotations:
              summary: 'Channel push: deliveries are due, but there was no attempt for 5 minutes'
              description:
                'No process sends this channel. Check the options run and workers, and the liveness of the processes.'
              runbook_url: 'https://example.com/docs/operations/runbooks.md#no-worker-is-sending'

  # A paused channel is not overdue.
  - interval: 1m
    input_series:
      - { series: 'deliveries_overdue_seconds{channel="push"}', values: '0+60x30' }
      - { series: 'deliveries_overdue_seconds{channel="paused"}', values: '0+60x30' }
      - { series: 'deliveries_paused{channel="paused"}', values: '1x30' }
    alert_rule_test:
      - { eval_time: 20m, alertname: DeliveriesOverdue, exp_alerts: [] }
    promql_expr_test:
      - expr: count by (channel) (ALERTS{alertname="DeliveriesOverdue",alertstate="firing"})
        eval_time: 22m
        exp_samples: [{ labels: '{channel="push"}', value: 1 }]

  # One in ten fails, one in a hundred, and all webhooks.
  - interval: 1m
    input_series:
      - { series: 'deliveries_attempts_total{channel="push",outcome="failed"}', values: '0+1x30' }
      - { series: 'deliveries_attempts_total{channel="push",outcome="succeeded"}', values: '0+9x30' }
      - { series: 'deliveries_attempts_total{channel="email",outcome="failed"}', values: '0+1x30' }
      - { series: 'deliveries_attempts_total{channel="email",outcome="succeeded"}', values: '0+99x30' }
      - { series: 'deliveries_attempts_total{channel="webhooks",outcome="failed"}', values: '0+9x30' }
    alert_rule_test:
      - { eval_time: 8m, alertname: DeliveriesFailing, exp_alerts: [] }
    promql_expr_test:
      - expr: count by (channel) (ALERTS{alertname="DeliveriesFailing",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{channel="push"}', value: 1 }]

  # A lease is lost every minute, or every five.
  - interval: 1m
    input_series:
      - { series: 'deliveries_attempts_total{channel="push",outcome="lease_lost"}', values: '0+1x30' }
      - { series: 'deliveries_attempts_total{channel="email",outcome="lease_lost"}', values: '0+0.2x30' }
    alert_rule_test:
      - { eval_time: 4m, alertname: DeliveriesLeaseLost, exp_alerts: [] }
    promql_expr_test:
      - expr: count by (channel) (ALERTS{alertname="DeliveriesLeaseLost",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{channel="push"}', value: 1 }]

  # A process stops listening after five minutes.
  - interval: 1m
    input_series:
      - { series: 'deliveries_listen_state{state="listening"}', values: '1x4 0x25' }
      - { series: 'deliveries_listen_state{state="deaf"}', values: '0x4 1x25' }
    alert_rule_test:
      - { eval_time: 14m, alertname: DeliveriesNotListening, exp_alerts: [] }
    promql_expr_test:
      - expr: count by (channel) (ALERTS{alertname="DeliveriesNotListening",alertstate="firing"})
        eval_time: 16m
        exp_samples: [{ labels: '{}', value: 1 }]

  # The last clean-up ends after half an hour.
  - interval: 1m
    input_series:
      - { series: 'deliveries_clean_up_timestamp_seconds', values: '0+60x30 1800x70' }
    alert_rule_test:
      - { eval_time: 94m, alertname: DeliveriesCleanUpNotRun, exp_alerts: [] }
    promql_expr_test:
      - expr: count by (channel) (ALERTS{alertname="DeliveriesCleanUpNotRun",alertstate="firing"})
        eval_time: 97m
        exp_samples: [{ labels: '{}', value: 1 }]

  # No clean-up ever ends.
  - interval: 1m
    input_series:
      - { series: 'deliveries_attempts_total{channel="push",outcome="succeeded"}', values: '0x70' }
    alert_rule_test:
      - { eval_time: 59m, alertname: DeliveriesCleanUpNeverRun, exp_alerts: [] }
    promql_expr_test:
      - expr: count by (channel) (ALERTS{alertname="DeliveriesCleanUpNeverRun",alertstate="firing"})
        eval_time: 61m
        exp_samples: [{ labels: '{}', value: 1 }]

  # Only one of two channels is counted.
  - interval: 1m
    input_series:
      - { series: 'deliveries_attempts_total{channel="push",outcome="succeeded"}', values: '0x10' }
      - { series: 'deliveries_attempts_total{channel="email",outcome="succeeded"}', values: '0x10' }
      - { series: 'deliveries_pending{channel="email"}', values: '0x10' }
    alert_rule_test:
      - { eval_time: 4m, alertname: DeliveriesNotCounted, exp_alerts: [] }
    promql_expr_test:
      - expr: count by (channel) (ALERTS{alertname="DeliveriesNotCounted",alertstate="firing"})
        eval_time: 6m
        exp_samples: [{ labels: '{channel="push"}', value: 1 }]

  # The last process ends after ten minutes.
  - interval: 1m
    input_series:
      - { series: 'deliveries_attempts_total{channel="push",outcome="succeeded"}', values: '0x10 stale' }
    alert_rule_test:
      - { eval_time: 15m, alertname: DeliveriesMetricsMissing, exp_alerts: [] }
    promql_expr_test:
      - expr: count by (channel) (ALERTS{alertname="DeliveriesMetricsMissing",alertstate="firing"})
        eval_time: 17m
        exp_samples: [{ labels: '{}', value: 1 }]

  # One channel is resumed within the hour.
  - interval: 1m
    input_series:
      - { series: 'deliveries_paused{channel="push"}', values: '1x70' }
      - { series: 'deliveries_paused{channel="email"}', values: '1x50 0x20' }
    alert_rule_test:
      - { eval_time: 59m, alertname: DeliveriesPaused, exp_alerts: [] }
    promql_expr_test:
      - expr: count by (channel) (ALERTS{alertname="DeliveriesPaused",alertstate="firing"})
        eval_time: 61m
        exp_samples: [{ labels: '{channel="push"}', value: 1 }]

  # A transaction stays open.
  - interval: 1m
    input_series:
      - { series: 'deliveries_oldest_transaction_age_seconds', values: '0+60x40' }
    alert_rule_test:
      - { eval_time: 30m, alertname: DeliveriesOldTransaction, exp_alerts: [] }
    promql_expr_test:
      - expr: count by (channel) (ALERTS{alertname="DeliveriesOldTransaction",alertstate="firing"})
        eval_time: 31m
        exp_samples: [{ labels: '{}', value: 1 }]

  # Customers repair their own endpoints.
  - interval: 1m
    input_series:
      - { series: 'deliveries_stuck{channel="handlers"}', values: '40x20' }
      - { series: 'deliveries_stuck{channel="webhooks"}', values: '40x20' }
    alert_rule_test:
      - { eval_time: 9m, alertname: DeliveriesStuck, exp_alerts: [] }
      - eval_time: 11m
        alertname: DeliveriesStuck
        exp_alerts:
          - exp_labels: { severity: warning, channel: handlers }
            exp_annotations:
              summary: 'Channel handlers: 40 deliveries keep failing'
              description: 'The dashboard names the handler or receiver, the error, and what waits behind them.'
              runbook_url: 'https://example.com/docs/operations/runbooks.md#deliveries-are-stuck'

  # One pause keeps coming back. The other has ended, because the broker is back.
  - interval: 1m
    input_series:
      - { series: 'deliveries_cannot_send{channel="email"}', values: '1 1 0 1 1 0 1 1 0' }
      - { series: 'deliveries_cannot_send{channel="bus"}', values: '1 1 0x6' }
    alert_rule_test:
      - { eval_time: 4m, alertname: DeliveriesChannelCannotSend, exp_alerts: [] }
      - eval_time: 6m
        alertname: DeliveriesChannelCannotSend
        exp_alerts:
          - exp_labels: { severity: critical, channel: email }
            exp_annotations:
              summary: 'Channel email has paused itself'
              description: 'Its mail relay or broker is down, or rejects the login. The dashboard says which.'
              runbook_url: 'https://example.com/docs/operations/runbooks.md#a-channel-is-paused'

  # A deployment takes less than five minutes.
  - interval: 1m
    input_series:
      - { series: 'deliveries_unhandled', values: '12x20' }
    alert_rule_test:
      - { eval_time: 4m, alertname: DeliveriesHandlerMissing, exp_alerts: [] }
      - eval_time: 6m
        alertname: DeliveriesHandlerMissing
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: '12 deliveries wait for a handler that no process runs'
              description: 'It was removed or renamed, or its worker is down. The dashboard names it.'
              runbook_url: 'https://example.com/docs/operations/runbooks.md#a-handler-is-missing'

  - interval: 1m
    input_series:
      - { series: 'deliveries_sender_failing{sender="stripe",reason="signature"}', values: '1x20' }
      - { series: 'deliveries_sender_failing{sender="shopify",reason="unknown_kind"}', values: '1x20' }
    alert_rule_test:
      - { eval_time: 4m, alertname: DeliveriesSenderRefused, exp_alerts: [] }
      - eval_time: 6m
        alertname: DeliveriesSenderRefused
        exp_alerts:
          - exp_labels: { severity: critical, sender: stripe, reason: signature }
            exp_annotations:
              summary: 'Nothing from stripe is received (signature)'
              description: 'Its secret is wrong, its messages cannot be stored, or its broker is not consumed.'
              runbook_url: 'https://example.com/docs/operations/runbooks.md#nothing-is-received-from-a-sender'

  - interval: 1m
    input_series:
      - { series: 'deliveries_sender_failing{sender="stripe",reason="signature"}', values: '1x20' }
      - { series: 'deliveries_sender_failing{sender="shopify",reason="unknown_kind"}', values: '1x20' }
    alert_rule_test:
      - { eval_time: 4m, alertname: DeliveriesSenderIgnored, exp_alerts: [] }
      - eval_time: 6m
        alertname: DeliveriesSenderIgnored
        exp_alerts:
          - exp_labels: { severity: warning, sender: shopify }
            exp_annotations:
              summary: 'All messages from shopify are ignored'
              description: 'They have no kind, or no handler selects it. The sender does not repeat them.'
              runbook_url: 'https://example.com/docs/operations/runbooks.md#nothing-is-received-from-a-sender'

  - interval: 1m
    input_series:
      - { series: 'deliveries_situation{harm="lost",channel="handlers",handler="invoice"}', values: '1x20' }
    alert_rule_test:
      - { eval_time: 0m, alertname: DeliveriesWorkLost, exp_alerts: [] }
      - eval_time: 2m
        alertname: DeliveriesWorkLost
        exp_alerts:
          - exp_labels: { severity: warning, channel: handlers, handler: invoice }
            exp_annotations:
              summary: 'invoice has lost work'
              description: 'It stays undone until an operator acts. The dashboard shows the cause.'
              runbook_url: 'https://example.com/docs/operations/runbooks.md#work-was-given-up'

  - interval: 1m
    input_series:
      - { series: 'deliveries_situation{harm="late",channel="email"}', values: '1x20' }
    alert_rule_test:
      - { eval_time: 4m, alertname: DeliveriesWorkLate, exp_alerts: [] }
      - eval_time: 6m
        alertname: DeliveriesWorkLate
        exp_alerts:
          - exp_labels: { severity: warning, channel: email }
            exp_annotations:
              summary: 'email is late'
              description:
                'Work has waited for half an hour, or for its lateAfter. It fails, is slow or paused, or does not run.
                The dashboard says which.'
              runbook_url: 'https://example.com/docs/operations/runbooks.md#work-is-late'

  - interval: 1m
    input_series:
      - { series: 'deliveries_situation{harm="at_risk"}', values: '1x20' }
    alert_rule_test:
      - { eval_time: 4m, alertname: DeliveriesWorkAtRisk, exp_alerts: [] }
      - eval_time: 6m
        alertname: DeliveriesWorkAtRisk
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: 'The work of the application is at risk'
              description:
                'Workers crash, a handler loops, a backlog will expire, a webhook format fails, or applications do not
                fit together. The dashboard says which.'
              runbook_url: 'https://example.com/docs/operations/runbooks.md#work-is-at-risk'

  - interval: 1m
    input_series:
      - { series: 'deliveries_situation{harm="at_risk",sender="stripe"}', values: '1x20' }
    alert_rule_test:
      - { eval_time: 9m, alertname: DeliveriesSenderAtRisk, exp_alerts: [] }
      - eval_time: 11m
        alertname: DeliveriesSenderAtRisk
        exp_alerts:
          - exp_labels: { severity: warning, sender: stripe }
            exp_annotations:
              summary: 'The last requests from stripe were refused'
              description: 'Its secret is probably wrong, though so few requests could also come from strangers.'
              runbook_url: 'https://example.com/docs/operations/runbooks.md#nothing-is-received-from-a-sender'

  - interval: 1m
    input_series:
      - { series: 'deliveries_pending{channel="email"}', values: '1x20' }
    alert_rule_test:
      - { eval_time: 9m, alertname: DeliveriesNotJudged, exp_alerts: [] }
      - eval_time: 11m
        alertname: DeliveriesNotJudged
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: 'No process can tell whether work is lost or late'
              description: 'A query takes too long, or the role lacks a right. Run the commands situation and doctor.'
              runbook_url: 'https://example.com/docs/operations/runbooks.md#the-database-does-not-answer'

  - interval: 1m
    input_series:
      - { series: 'deliveries_pending{channel="email"}', values: '1x20' }
      - { series: 'deliveries_situation{kind="obstacle",severity="warning"}', values: '1x20' }
      - { series: 'deliveries_checks_omitted', values: '2x20' }
    alert_rule_test:
      - { eval_time: 9m, alertname: DeliveriesNotJudged, exp_alerts: [] }
      - eval_time: 11m
        alertname: DeliveriesNotJudged
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: 'No process can tell whether work is lost or late'
              description: 'A query takes too long, or the role lacks a right. Run the commands situation and doctor.'
              runbook_url: 'https://example.com/docs/operations/runbooks.md#the-database-does-not-answer'

  # Of two stuck handlers, one recovers. The emails are counted by a process that has no metrics by handler.
  - interval: 1m
    input_series:
      - { series: 'deliveries_stuck{channel="handlers"}', values: '47x5 40x15' }
      - { series: 'deliveries_handler_stuck{channel="handlers",handler="crm"}', values: '40x20' }
      - { series: 'deliveries_handler_stuck{channel="handlers",handler="ledger"}', values: '7x5 0x15' }
      - { series: 'deliveries_stuck{channel="email.handlers",instance="b"}', values: '2x20' }
    alert_rule_test:
      - eval_time: 11m
        alertname: DeliveriesStuck
        exp_alerts:
          - exp_labels: { severity: warning, channel: handlers, handler: crm }
            exp_annotations:
              summary: 'Handler crm: 40 deliveries keep failing'
              description: 'The dashboard names the error, and what waits behind them.'
              runbook_url: 'https://example.com/docs/operations/runbooks.md#deliveries-are-stuck'
          - exp_labels: { severity: warning, channel: email.handlers }
            exp_annotations:
              summary: 'Channel email.handlers: 2 deliveries keep failing'
              description: 'The dashboard names the handler or receiver, the error, and what waits behind them.'
              runbook_url: 'https://example.com/docs/operations/runbooks.md#deliveries-are-stuck'

  # Two handlers only fail, but nothing waits for the second.
  - interval: 1m
    input_series:
      - { series: 'deliveries_longest_failure_seconds{channel="handlers"}', values: '0+60x30' }
      - { series: 'deliveries_failing_waiting{channel="handlers"}', values: '0+12x30' }
      - { series: 'deliveries_handler_failure_seconds{channel="handlers",handler="crm"}', values: '0+60x30' }
      - { series: 'deliveries_handler_failure_seconds{channel="handlers",handler="idle"}', values: '0+60x30' }
      - { series: 'deliveries_handler_oldest_pending_age_seconds{channel="handlers",handler="crm"}', values: '0+60x30' }
      - { series: 'deliveries_handler_oldest_pending_age_seconds{channel="handlers",handler="idle"}', values: '0x30' }
    alert_rule_test:
      - { eval_time: 12m, alertname: DeliveriesReceiverDown, exp_alerts: [] }
      - eval_time: 20m
        alertname: DeliveriesReceiverDown
        exp_alerts:
          - exp_labels: { severity: warning, channel: handlers, handler: crm }
            exp_annotations:
              summary: 'Handler crm has failed every run for 20m 0s'
              description: 'The dashboard shows the error, and what waits for it.'
              runbook_url: 'https://example.com/docs/operations/runbooks.md#one-receiver-is-failing'
