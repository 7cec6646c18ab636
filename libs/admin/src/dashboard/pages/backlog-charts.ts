import { type BacklogPoint, type Chart, deliveryTimeBounds, pendingText } from '../../../../operations/src';
import { type Html, timeChart } from '../../../../pages/src';
import { durationText, numberText } from '../view/text';
import type { View } from '../view/view';

/** The caption names a fall of the backlog only if it is at least this share, and `minFall` deliveries. */
const minFallShare = 0.05;
const minFall = 5;

/**
 * Renders the chart of waiting deliveries.
 *
 * @param waitingNow the last point, so that the chart agrees with the figures above it
 * @param stepsWithoutWorker the starts of the steps that are shaded, unless they have a count
 */
export function backlogChart(
  view: View,
  history: readonly BacklogPoint[],
  waitingNow: number,
  stepsWithoutWorker: readonly Date[],
): Html {
  const shadedMs = new Set(stepsWithoutWorker.map((from) => from.getTime()));
  // The present step may have no count yet, which would cut the last point off from the line.
  const steps = history.at(-1)?.waiting === undefined ? history.slice(0, -1) : history;
  const points = steps.map(({ from, waiting }) => ({
    label: view.clock.text(from),
    values: [waiting ?? null],
    isShaded: waiting === undefined && shadedMs.has(from.getTime()),
  }));
  return timeChart({
    title: 'Waiting deliveries',
    summary: `${pendingText(waitingNow)} now${fallText(view, history, waitingNow)}`,
    kind: 'line',
    series: [{ label: 'Waiting', tone: 'info' }],
    points: [...points, { label: 'now', values: [waitingNow] }],
    format: numberText,
    shadeLabel: 'No worker was running',
  });
}

/**
 * Names the peak from which the line has fallen to its end, such as `, down from 701 around 06:12`. There is no text
 * for a rise, because a backlog that is above its last count may have been falling since just after it.
 */
function fallText({ clock }: View, history: readonly BacklogPoint[], waitingNow: number): string {
  let peak = { from: clock.now, waiting: waitingNow };
  for (const { from, waiting } of history.toReversed()) {
    if (waiting === undefined || waiting === peak.waiting) continue;
    if (waiting < peak.waiting) break;
    peak = { from, waiting };
  }
  if (peak.waiting - waitingNow < Math.max(minFall, minFallShare * peak.waiting)) return '';
  return `, down from ${numberText(peak.waiting)} around ${clock.text(peak.from)}`;
}

/** Returns the height of a time in the chart: the position of its bound, so that both 20 ms and a day are legible. */
function timeStep(ms: number | null | undefined): number | null {
  if (ms === undefined) return null;
  return ms === null ? deliveryTimeBounds.length : deliveryTimeBounds.indexOf(ms);
}

/** Formats the bound of a {@link timeStep}, or the highest bound for the step above all. */
const boundText = (step: number): string =>
  durationText(deliveryTimeBounds[step] ?? deliveryTimeBounds.at(-1)!).replace('.0 ', ' ');

const isAboveBounds = (step: number): boolean => step >= deliveryTimeBounds.length;

/** Says since when attempts only fail. The line ends there, and its last times would otherwise look like the present. */
function silenceText({ clock }: View, buckets: Chart['buckets']): string {
  const sinceLastSuccess = buckets.slice(buckets.findLastIndex(({ succeeded }) => succeeded > 0) + 1);
  const hasFailures = sinceLastSuccess.some(({ retried, failed }) => retried + failed > 0);
  return hasFailures ? `. No success since ${clock.text(sinceLastSuccess[0]!.from)}` : '';
}

/** Renders the chart of the time from the creation or scheduled time of deliveries to their success. */
export function deliveryTimeChart(view: View, { buckets }: Chart): Html {
  const points = buckets.map(({ from, medianDeliveryMs, p95DeliveryMs }) => ({
    label: view.clock.text(from),
    values: [timeStep(medianDeliveryMs), timeStep(p95DeliveryMs)],
  }));
  const highestStep = Math.max(0, ...points.map(({ values: [, p95] }) => p95 ?? 0));
  const slowest = points.findLast(({ values: [, p95] }) => p95 === highestStep);
  const share = isAboveBounds(highestStep) ? '5% took over' : '95% within';
  const bound = `${share} ${boundText(highestStep)}`;
  const withoutTimes = buckets.some(({ succeeded }) => succeeded > 0) ? 'Not measured' : 'Nothing succeeded';
  return timeChart({
    title: 'Delivery time',
    summary: slowest
      ? `Slowest successes around ${slowest.label}: ${bound}${silenceText(view, buckets)}`
      : withoutTimes,
    kind: 'line',
    series: [
      { label: 'Median', tone: 'info' },
      { label: '95th percentile', tone: 'plain', isDashed: true },
    ],
    points,
    format: (step) => `${isAboveBounds(step) ? '>' : '≤'} ${boundText(step)}`,
    // The label in the middle needs a whole step.
    top: Math.max(2, highestStep + (highestStep % 2)),
  });
}
