import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { load } from 'js-yaml';
import { findProgram, isMissing } from '../support/find-program';
import { beside, type Neighbour, type RuleTest } from './support/beside';
import { testQueries, testRules } from '../support/monitoring/promtool';
import { isLongRun, longOnly } from '../support/long-run';

const tests = join(__dirname, 'alert-rules.test.yml');
const promtool = findProgram('promtool');

(isMissing('promtool', promtool, 'the alerts of several queues') ? describe.skip : describe)('the alert rules', () => {
  const healthy = { target: 'job="shop",instance="a"', queue: 'queue="shop",queue_id="5a0b00"' };
  const paused = {
    target: 'job="billing",instance="a",env="staging"',
    queue: 'queue="billing",queue_id="57a9e0"',
    isPaused: true,
  };
  const legacy = { target: 'job="legacy",instance="a"' };
  const neighbours: [string, Neighbour[]][] = [
    ['a healthy queue, one without queue info, and a paused one with the same name', [healthy, legacy, paused]],
    ...longOnly<[string, Neighbour[]]>(
      ['a healthy queue, and one without queue info', [healthy, legacy]],
      ['a paused queue with the same name, job and instance', [paused]],
    ),
  ];

  it.each(neighbours)('give the same alerts beside %s, with the name of their queue', (_, others) => {
    const all = (load(readFileSync(tests, 'utf8')) as { tests: RuleTest[] }).tests;
    expect(
      testRules(
        promtool!,
        all.map((test) => beside(others, test)),
      ),
    ).toBe('');
  });

  const info = (instance: string, queue: string, id: string, values: string) => ({
    series: `deliveries_queue_info{job="api",instance="${instance}",queue="${queue}",queue_id="${id}"}`,
    values,
  });
  const attempts = (instance: string, values: string, outcome = 'succeeded') => ({
    series: `deliveries_attempts_total{job="api",instance="${instance}",channel="push",outcome="${outcome}"}`,
    values,
  });
  /** @param queues those for which the alert has fired at any time; empty text for an alert without a queue */
  const firedFor = (alertname: string, queues: string[], input_series: { series: string }[]): string => {
    const expr = `group by (queue) (last_over_time(ALERTS{alertname="${alertname}",alertstate="firing"}[1d]))`;
    const exp_samples = queues.map((queue) => ({ labels: queue ? `{queue="${queue}"}` : '{}', value: 1 }));
    const promql_expr_test = [{ expr, eval_time: '200m', exp_samples }];
    const test = { interval: '1m', input_series, promql_expr_test };
    // The long run also checks that no other rule fails on these series.
    return isLongRun ? testRules(promtool!, [test]) : testQueries(promtool!, test);
  };
  const [untilReplaced, replacing] = ['1x132 stale', '_x130 1x70'];

  it.each([
    ['is renamed', [info('new', 'billing', 'aaaaaa', replacing)]],
    ['moves to another database', [info('new', 'postgres', 'bbbbbb', replacing)]],
    ['loses its queue info', []],
  ])('miss no metrics when a queue %s', (_, added) => {
    const old = [info('old', 'postgres', 'aaaaaa', untilReplaced), attempts('old', untilReplaced)];
    expect(firedFor('DeliveriesMetricsMissing', [], [...old, attempts('new', replacing), ...added])).toBe('');
  });

  it('miss no metrics when a queue is renamed soon after its first start', () => {
    const series = [
      ...[info('old', 'postgres', 'aaaaaa', '1x12 stale'), attempts('old', '1x12 stale')],
      ...[info('new', 'billing', 'aaaaaa', '_x10 1x190'), attempts('new', '_x10 1x190')],
    ];
    expect(firedFor('DeliveriesMetricsMissing', [], series)).toBe('');
  });

  it('miss the metrics of a queue while another one with the same job goes on', () => {
    const series = [
      ...[info('a', 'billing', 'aaaaaa', untilReplaced), attempts('a', untilReplaced)],
      ...[info('b', 'staging', 'bbbbbb', '1x200'), attempts('b', '1x200')],
    ];
    expect(firedFor('DeliveriesMetricsMissing', ['billing'], series)).toBe('');
  });

  it('keep missing the metrics of the only queue after its name is forgotten', () => {
    const series = [info('a', 'billing', 'aaaaaa', untilReplaced), attempts('a', untilReplaced)];
    expect(firedFor('DeliveriesMetricsMissing', ['billing', ''], series)).toBe('');
  });

  it('count the attempts of a process that has ended for its queue', () => {
    const series = [info('a', 'billing', 'aaaaaa', '1x10 stale'), attempts('a', '0+9x10 stale', 'lease_lost')];
    expect(firedFor('DeliveriesLeaseLost', ['billing'], series)).toBe('');
  });

  it('follow a process that changes its queue, also if the old series is not marked as stale', () => {
    const series = [
      ...[info('a', 'postgres', 'aaaaaa', '1x10'), info('a', 'billing', 'aaaaaa', '_x11 1x189')],
      attempts('a', '0x20 0+9x10', 'lease_lost'),
    ];
    expect(firedFor('DeliveriesLeaseLost', ['billing'], series)).toBe('');
  });
});
