import type { HandlerCount } from '../counter/handler-counts';
import { histogram, type MetricDefinition, type MetricsSource } from './metric';
import { needsAttention } from '../counter/queue-counter';

/**
 * The buckets of the histogram of a handler's run times. A channel has more, because here each bucket is a series for
 * every handler.
 */
const durationBucketSeconds = [0.01, 0.05, 0.1, 0.5, 1, 5, 10, 30, 60, 300, 900, 3_600] as const;

/**
 * The metrics that have a series per handler. The count of attempts is not among them, because it names senders, which
 * only `libs/handlers` knows.
 */
export const handlerMetrics: readonly MetricDefinition[] = [
  {
    name: 'deliveries_handler_duration_seconds',
    help: 'Duration of attempts, by handler.',
    type: 'histogram',
    aggregator: 'sum',
    read: ({ runs }) =>
      runs
        .all()
        .flatMap(({ channel, handler, durations }) =>
          histogram({ channel, handler }, durations, durationBucketSeconds),
        ),
  },
  handlerGauge(
    'deliveries_handler_pending',
    'Deliveries of a handler that are waiting or running.',
    ({ pending }) => pending,
  ),
  handlerGauge(
    'deliveries_handler_due',
    'Deliveries of a handler whose time has come, also running and paused ones, without blocked ones and those on hold.',
    ({ due }) => due,
  ),
  handlerGauge(
    'deliveries_handler_oldest_pending_age_seconds',
    'Age of the oldest pending delivery of a handler; 0 if none waits.',
    ({ oldest }) => oldest,
  ),
  handlerGauge('deliveries_handler_paused', '1 while a handler or its channel is paused.', ({ paused }) =>
    Number(paused),
  ),
  handlerGauge(
    'deliveries_handler_stuck',
    'Deliveries of a handler that keep failing, even if others succeed.',
    countStuck,
  ),
  handlerGauge(
    'deliveries_handler_failure_seconds',
    'Seconds for which a handler has had only failures, from the third on; 0 while it is paused.',
    ({ failingFor, paused }) => (paused ? 0 : failingFor),
  ),
  handlerGauge(
    'deliveries_handler_last_success_timestamp_seconds',
    'Time of the last success of a handler, in seconds since 1970; 0 if only failures are known.',
    lastSuccessSeconds,
  ),
];

/**
 * Defines a gauge with a series for each handler of the queue, even if this process lacks its code: a web server must
 * show the backlog of a stopped worker. A removed handler is left out once its deliveries are gone.
 *
 * @param valueOf returns undefined to leave the series out
 */
function handlerGauge(
  name: string,
  help: string,
  valueOf: (count: HandlerCount, source: MetricsSource) => number | undefined,
): MetricDefinition {
  return {
    name,
    help: `${help} Use the maximum.`,
    type: 'gauge',
    aggregator: 'max',
    read: (source) =>
      source.counter.handlers.flatMap((count) => {
        const { channel, handler, isInUse, pending } = count;
        const isListed = isInUse || pending > 0 || source.runs.find(count) !== undefined;
        const value = isListed ? valueOf(count, source) : undefined;
        return value === undefined ? [] : [{ labels: { channel, handler }, value }];
      }),
  };
}

/** Counts a handler's stuck deliveries. Like `deliveries_stuck`, it is only known for this process's channels. */
function countStuck({ channel, handler }: HandlerCount, { counter }: MetricsSource): number | undefined {
  if (!counter.latest.has(channel)) return undefined;
  return counter.stuck.rows
    ?.filter((row) => row.channel === channel && needsAttention(row))
    .flatMap(({ byHandler }) => byHandler ?? [])
    .reduce((sum, [name, count]) => (name === handler ? sum + count : sum), 0);
}

/**
 * Returns the time of a handler's last success, in seconds since 1970. Successes reach the tables up to a minute late,
 * so this process may know a newer one.
 */
function lastSuccessSeconds(count: HandlerCount, { runs }: MetricsSource): number | undefined {
  const localSuccessMs = runs.find(count)?.lastSuccess;
  return localSuccessMs === undefined
    ? (count.lastSuccess ?? undefined)
    : Math.max(localSuccessMs / 1_000, count.lastSuccess ?? 0);
}
