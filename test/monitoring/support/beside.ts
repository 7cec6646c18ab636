// Turns a test of alert-rules.test.yml into one of the queue "billing", which shares its Prometheus with other queues.

interface Series {
  readonly series: string;
  readonly values: string;
}

export interface RuleTest {
  readonly input_series: readonly Series[];
  readonly alert_rule_test?: readonly {
    readonly eval_time: string;
    readonly exp_alerts: readonly { readonly exp_labels: object; readonly exp_annotations: { summary: string } }[];
  }[];
  readonly promql_expr_test?: readonly { readonly eval_time: string; readonly expr: string }[];
}

export interface Neighbour {
  /** What Prometheus adds to its series. */
  readonly target: string;
  /** The labels of its `deliveries_queue_info`, if it has that metric. */
  readonly queue?: string;
  readonly isPaused?: boolean;
}

const billing = { queue: 'billing', queue_id: 'b11111' };

const withLabels = (series: string, labels: string): string =>
  series.includes('{') ? series.replace('{', `{${labels},`) : `${series}{${labels}}`;

const valuesOf = (label: string, { input_series }: RuleTest): string[] => [
  ...new Set(input_series.flatMap(({ series }) => new RegExp(`\\b${label}="(.*?)"`).exec(series)?.[1] ?? [])),
];

/** A busy queue with the test's channels and senders. It has every series that could silence an alert of the test. */
function seriesOf({ target, queue, isPaused = false }: Neighbour, test: RuleTest, minutes: number): Series[] {
  const ofChannel = (channel: string): string[][] => [
    [`attempts_total{channel="${channel}",outcome="succeeded"}`, isPaused ? '0' : '0+9000'],
    [`pending{channel="${channel}"}`, '3'],
    [`due{channel="${channel}"}`, '3'],
    [`paused{channel="${channel}"}`, isPaused ? '1' : '0'],
    [`overdue_seconds{channel="${channel}"}`, isPaused ? '0+60' : '0'],
    [`receivers_active{channel="${channel}"}`, '500'],
    [`failing_waiting{channel="${channel}"}`, '1'],
    [`situation{channel="${channel}",kind="behind",severity="note"}`, '1'],
  ];
  // A warning silences the critical alert for a sender, and a critical problem silences the warning.
  const severity = isPaused ? 'critical' : 'warning';
  return [
    ...[...new Set(['handlers', ...valuesOf('channel', test)])].flatMap(ofChannel),
    ...valuesOf('sender', test).map((sender) => [`situation{sender="${sender}",severity="${severity}"}`, '1']),
    ...(queue ? [[`queue_info{${queue}}`, '1']] : []),
    ['checks_omitted', '0'],
    ['clean_up_timestamp_seconds', '0+60'],
  ].map(([series, values]) => ({ series: withLabels(`deliveries_${series}`, target), values: `${values}x${minutes}` }));
}

/** The test must give the same alerts, with the queue's name. The neighbours get none, except for their own pause. */
export function beside(neighbours: readonly Neighbour[], test: RuleTest): object {
  const { input_series, alert_rule_test = [], promql_expr_test = [] } = test;
  const minutes = Math.max(...[...alert_rule_test, ...promql_expr_test].map(({ eval_time }) => parseInt(eval_time)));
  const ofProcess = (series: string): string =>
    withLabels(series, series.includes('instance=') ? 'job="billing"' : 'job="billing",instance="a"');
  // The series of a process end together.
  const lifetime = input_series.find(({ values }) => values.endsWith('stale'))?.values.replace(/^\d+/, '1');
  const infos = [...new Set(['a', ...valuesOf('instance', test)])].map((instance) => ({
    series: `deliveries_queue_info{instance="${instance}",queue="${billing.queue}",queue_id="${billing.queue_id}"}`,
    values: lifetime ?? `1x${minutes}`,
  }));
  const others = `ALERTS{queue_id!="${billing.queue_id}"${neighbours.some(({ isPaused }) => isPaused) ? ',alertname!="DeliveriesPaused"' : ''}}`;
  return {
    ...test,
    input_series: [
      ...[...input_series, ...infos].map(({ series, values }) => ({ series: ofProcess(series), values })),
      ...neighbours.flatMap((neighbour) => seriesOf(neighbour, test, minutes)),
    ],
    alert_rule_test: alert_rule_test.map((each) => ({
      ...each,
      exp_alerts: each.exp_alerts.map(({ exp_labels, exp_annotations }) => ({
        exp_labels: { ...exp_labels, ...billing },
        exp_annotations: { ...exp_annotations, summary: `billing: ${exp_annotations.summary}` },
      })),
    })),
    promql_expr_test: [
      ...promql_expr_test.map((each) => ({
        ...each,
        expr: each.expr.replace('ALERTS{', `ALERTS{queue="${billing.queue}",queue_id="${billing.queue_id}",`),
      })),
      { expr: `last_over_time(${others}[1d])`, eval_time: `${minutes}m`, exp_samples: [] },
    ],
  };
}
