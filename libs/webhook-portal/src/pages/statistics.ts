import { card, html, type Html, stats, tabs, timeChart } from '../../../pages/src';
import type { EndpointStatistics, EndpointSummary } from '../../../webhooks/src';
import { missedUrl } from './recovery';
import { paragraph, time, type View } from './view';

/** The periods for which the page of an endpoint offers statistics. */
export const periods = ['1h', '24h', '7d', '30d'] as const;

export type Period = (typeof periods)[number];

/** The statistics of an endpoint, and the period that they cover. */
export interface Performance {
  readonly period: Period;
  readonly statistics: EndpointStatistics;
}

/** Renders the card with an endpoint's key figures, and the charts of its success rate and response time. */
export function performanceCard(view: View, endpoint: EndpointSummary, { period, statistics }: Performance): Html {
  const { t, root } = view;
  const choices = periods.map((choice) => ({
    label: t(`period${choice}`),
    href: `${root}endpoints/${endpoint.id}?period=${choice}`,
    isCurrent: choice === period,
  }));
  const { successRate } = statistics;
  return card(
    { title: t('performance'), beside: tabs(t.plain('period'), choices), isFlush: true },
    keyFigures(view, endpoint, statistics),
    successRate === undefined
      ? html`<p class="dim">${t('noAttemptsInPeriod')}</p>`
      : performanceCharts(view, statistics, successRate),
    statistics.capped && paragraph(t('onlySince', { since: time(view, statistics.from) })),
  );
}

/** Renders an endpoint's success rate, its response time, and its numbers of waiting and failed messages. */
function keyFigures(view: View, { id, condition }: EndpointSummary, statistics: EndpointStatistics): Html {
  const { t, times, root } = view;
  const { successRate, accepted, failed, medianMs, p95Ms } = statistics;
  // The list of missed messages lacks those that are on their way.
  const areAllMissed = condition.missed === condition.waiting + condition.failed;
  const listUrl = (state: 'waiting' | 'failed'): string =>
    state === 'failed' || areAllMissed ? missedUrl(view, id, state) : `${root}messages?endpoint=${id}&state=waiting`;
  const messages = (state: 'waiting' | 'failed') => ({
    label: t(`${state}State`),
    value: times.number(condition[state]) + (condition.capped && condition[state] >= 10_000 ? '+' : ''),
    note: t('messagesNow', { count: condition[state] }),
    ...(condition[state] > 0 && { href: listUrl(state) }),
  });
  return stats([
    {
      label: t('successRate'),
      value: successRate === undefined ? '–' : times.percent(successRate),
      note: t('ofAttempts', { count: accepted + failed }),
    },
    {
      label: t('responseTime'),
      value: medianMs === undefined ? '–' : times.duration(medianMs),
      note: p95Ms !== undefined && t('percentile95Is', { duration: times.duration(p95Ms) }),
    },
    messages('waiting'),
    messages('failed'),
  ]);
}

/** Renders the charts of an endpoint's success rate and response time. */
function performanceCharts(
  { t, times }: View,
  { buckets, stepMs, medianMs }: EndpointStatistics,
  successRate: number,
): Html {
  const texts = { table: t.plain('showTable'), time: t.plain('time') };
  const toPoints = (pickValues: (bucket: (typeof buckets)[number]) => (number | undefined)[]) =>
    buckets.map((bucket) => ({
      label: times.step(bucket.at, stepMs),
      values: pickValues(bucket).map((value) => value ?? null),
    }));
  const success = timeChart({
    title: t.plain('successRate'),
    summary: times.percent(successRate),
    kind: 'line',
    top: 1,
    series: [{ label: t.plain('successRate'), tone: 'good' }],
    points: toPoints((bucket) => [bucket.successRate]),
    format: (share) => times.percent(share),
    texts,
  });
  // An empty chart would still have an axis with durations.
  if (medianMs === undefined) {
    return html`<div class="columns charts">${success}<p class="dim">${t('responseTime')}: ${t('noAnswersInPeriod')}</p></div>`;
  }
  const latency = timeChart({
    title: t.plain('responseTime'),
    summary: t.plain('medianIs', { duration: times.duration(medianMs) }),
    kind: 'line',
    series: [
      { label: t.plain('median'), tone: 'info' },
      { label: t.plain('percentile95'), tone: 'warn' },
    ],
    points: toPoints((bucket) => [bucket.medianMs, bucket.p95Ms]),
    format: (ms) => times.duration(ms),
    texts,
  });
  return html`<div class="columns charts">${success}${latency}</div>`;
}
