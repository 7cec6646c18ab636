import { card, html, type Html, type Point, tabs, timeChart } from '../../../../pages/src';
import type { Chart, ChartBucket, DeliveryConditions } from '../../../../operations/src';
import { messagesHref, withQuery } from '../view/links';
import type { View } from '../view/view';
import { durationText, numberText, percentText } from '../view/text';
import { hourMs, minuteMs } from '../../../../utils/src';

const countAttempts = ({ succeeded, retried, failed }: ChartBucket): number => succeeded + retried + failed;

/** The sums and averages over all buckets of a chart. */
export interface Totals {
  readonly succeeded: number;
  readonly attempts: number;
  /** The share of attempts that succeeded, such as `98.2%`. */
  readonly rate: string | undefined;
  /** The average duration of an attempt, such as `120 ms`. */
  readonly latency: string | undefined;
}

/** Sums up a chart's whole period: its attempts, their success rate and their average duration. */
export function chartTotals({ buckets }: Chart): Totals {
  const sum = (getValue: (bucket: ChartBucket) => number): number =>
    buckets.reduce((total, bucket) => total + getValue(bucket), 0);
  const succeeded = sum((bucket) => bucket.succeeded);
  const attempts = sum(countAttempts);
  if (attempts === 0) return { succeeded, attempts, rate: undefined, latency: undefined };
  const totalMs = sum((each) => (each.averageMs ?? 0) * countAttempts(each));
  return {
    succeeded,
    attempts,
    rate: percentText((succeeded / attempts) * 100),
    latency: durationText(totalMs / attempts),
  };
}

/** Maps each bucket to a point of a chart, labelled with the bucket's start time. */
const chartPoints = (view: View, { buckets }: Chart, toPoint: (bucket: ChartBucket) => Omit<Point, 'label'>): Point[] =>
  buckets.map((bucket) => ({ label: view.clock.text(bucket.from), ...toPoint(bucket) }));

/** The length of a chart's bucket in words, such as `hour` or `10 minutes`. */
function bucketLengthText(ms: number): string {
  const isWholeHours = ms % hourMs === 0;
  const count = ms / (isWholeHours ? hourMs : minuteMs);
  const unit = isWholeHours ? 'hour' : 'minute';
  return count === 1 ? unit : `${count} ${unit}s`;
}

/** Renders attempts over time as bars that link to their deliveries. Dragging across several selects their period. */
export function attemptsChart(view: View, chart: Chart, conditions: DeliveryConditions = {}): Html {
  const { succeeded, attempts } = chartTotals(chart);
  return timeChart({
    title: `Attempts per ${bucketLengthText(chart.bucketMs)}`,
    summary: `${numberText(succeeded)} succeeded, ${numberText(attempts - succeeded)} failed`,
    kind: 'bars',
    series: [
      { label: 'Succeeded', tone: 'good' },
      { label: 'Failed, to be retried', tone: 'warn' },
      { label: 'Failed, given up', tone: 'bad' },
    ],
    points: chartPoints(view, chart, (bucket) => {
      // An operator who selects a time with failures wants to see those.
      const status = bucket.failed > 0 ? ({ status: 'failed' } as const) : {};
      return {
        values: [bucket.succeeded, bucket.retried, bucket.failed],
        href: view.root + messagesHref({ ...conditions, ...status, from: bucket.from, until: bucket.until }),
      };
    }),
    format: numberText,
  });
}

/** Renders the card "Activity". During an outage, its bars can look like a recovery, so a note warns of that. */
export function activityCard(
  view: View,
  chart: Chart,
  { hasBacklog, conditions }: { readonly hasBacklog: boolean; readonly conditions?: DeliveryConditions },
): Html {
  const mayMislead = hasBacklog && chart.buckets.some(({ retried }) => retried > 0);
  const note = html`<p class="dim">
    Fewer failures don’t prove a recovery, because retries wait longer each time, and the last bar is still filling.
    See whether the backlog falls.
  </p>`;
  return card({ title: 'Activity' }, html`${attemptsChart(view, chart, conditions)} ${mayMislead && note}`);
}

/** Renders the chart of the percentage of attempts that succeeded. */
export const rateChart = (view: View, chart: Chart): Html =>
  timeChart({
    title: 'Success rate',
    summary: chartTotals(chart).rate?.concat(' of attempts') ?? 'No attempts',
    kind: 'line',
    series: [{ label: 'Success rate', tone: 'good' }],
    points: chartPoints(view, chart, (bucket) => ({
      values: [countAttempts(bucket) === 0 ? null : (bucket.succeeded / countAttempts(bucket)) * 100],
    })),
    format: percentText,
    top: 100,
  });

/** Renders the chart of the average duration of an attempt. The time that a delivery waits is not included. */
export const latencyChart = (view: View, chart: Chart, title = 'Latency'): Html =>
  timeChart({
    title,
    summary: chartTotals(chart).latency?.concat(' on average') ?? 'No attempts',
    kind: 'line',
    series: [{ label: `Average ${title.toLowerCase()}`, tone: 'info' }],
    points: chartPoints(view, chart, ({ averageMs }) => ({ values: [averageMs ?? null] })),
    format: durationText,
  });

/** The periods that a page can show, with their labels. */
export const windowLabels = { '1h': 'Hour', '6h': '6 hours', '1d': 'Day', '2d': '2 days', '7d': 'Week' } as const;
/** The period that a page's charts cover. */
export type ChartWindow = keyof typeof windowLabels;

/** Names the period of a chart in a sentence, such as `last 6 hours`. */
export const windowText = (window: ChartWindow): string => `last ${windowLabels[window].toLowerCase()}`;

/** Renders the tabs that switch the period of a page's charts. */
export const windowTabs = (view: View, offered: readonly ChartWindow[], current: ChartWindow): Html => {
  const [path, query] = view.here.split('?');
  const kept = Object.fromEntries(new URLSearchParams(query));
  return tabs(
    'Time shown',
    offered.map((window) => ({
      label: windowLabels[window],
      href: view.root + withQuery(path!, { ...kept, window }),
      isCurrent: window === current,
    })),
  );
};
