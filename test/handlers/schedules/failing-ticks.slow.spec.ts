// What becomes of a tick that has not succeeded when the next one comes.
import { DeliveryStateError, failed, gaveUp, postponed, retry, scheduled } from 'nest-deliveries';
import { handlerOf } from '../../support/handlers/handlers';
import { gate } from '../../support/handlers/jobs';
import { until } from '../../support/until';
import { by, daily, tick, useSchedules } from './support';

const { fixture, runs, report, start } = useSchedules();
/** A retry that comes only after the next tick. */
const slowRetries = { retry: ['30h'], sendTimeout: '1h' } as const;
const reactions: unknown[] = [];
const reaction = handlerOf(gaveUp(scheduled(daily()), 'report'), { name: 'note' }, ({ payload, error }) => {
  reactions.push([payload.at, error]);
});
beforeEach(() => void (reactions.length = 0));

const ticks = async () =>
  (await fixture.rows(`lane = 'report'`)).map(({ status, last_error }) => `${status} ${last_error ?? ''}`.trim());
const idOfTick = async (nth: number): Promise<string> => (await fixture.rows(`lane = 'report'`))[nth].id;

it('ends as failed with its error, and gaveUp comes once until a tick succeeds', async () => {
  const flaky = report(slowRetries, ({ at }) => (at === tick(3) || at === tick(5) ? undefined : retry('no_data')));
  const { tester, operations } = await start([flaky, reaction]);

  await tester.drain({ until: '6d' });

  const failure = 'failed no_data';
  expect(await ticks()).toEqual([failure, failure, failure, 'succeeded', failure, 'succeeded']);
  expect(runs).toEqual([0, 1, 2, 3, 4, 5].map((nth) => tick(nth)));
  expect(reactions).toEqual([
    [tick(0), 'no_data'],
    [tick(4), 'no_data'],
  ]);
  expect(await operations.situation()).toMatchObject({
    severity: 'warning',
    handler: 'report',
    failed: 4,
    actions: ['see'],
    advice: expect.stringContaining('run the handler now'),
  });
});

it('ends as failed if it was still running when the next tick came', async () => {
  const { opened, open } = gate();
  const slow = report(slowRetries, ({ at }) => at === tick(0) && opened.then(() => retry('no_data')));
  const { tester, clock } = await start([slow, reaction], { lease: '1h' });
  await clock.advance(Date.parse(tick(0)) - Date.now() + 100);
  const first = tester.drain();
  await until('it runs', () => runs.length === 1);
  const { operations } = await start([slow, reaction], { lease: '1h' });
  await operations.runNow('report', by);
  await tester.drain();

  open();
  await first;
  await tester.drain({ until: '1m' });

  expect(await ticks()).toEqual(['failed no_data', 'succeeded']);
  expect(reactions).toEqual([[tick(0), 'no_data']]);
});

it('stays failed if it had given up, without a second reaction', async () => {
  const { tester } = await start([report({}, ({ at }) => at === tick(0) && failed('no_data')), reaction]);

  await tester.drain({ until: '3d' });

  expect(await ticks()).toEqual(['failed no_data', 'succeeded', 'succeeded']);
  expect(reactions).toEqual([[tick(0), 'no_data']]);
});

it('ends as failed if an operator cancels the tick that replaces it', async () => {
  const { tester, operations } = await start([report(slowRetries, () => retry('no_data'))]);
  await tester.drain({ until: '1d' });
  await operations.pause({ channel: 'handlers', lane: 'report' }, by);
  const { deliveryId } = await operations.runNow('report', by);
  await tester.drain();

  await operations.cancel(deliveryId, by);

  expect(await ticks()).toEqual(['failed no_data', 'cancelled']);
});

it('is only replaced if it has had no failed attempt', async () => {
  const waiting = report({}, ({ at }) => at === tick(0) && postponed('30h', { onlyThis: true }));
  const { tester } = await start([waiting, reaction]);

  await tester.drain({ until: '2d' });

  expect([await ticks(), reactions]).toEqual([['succeeded replaced', 'succeeded'], []]);
});

it("can't be retried, because it would run beside or after a newer one, but can be cancelled", async () => {
  const { tester, operations } = await start([report(slowRetries, ({ at }) => at === tick(0) && retry('no_data'))]);
  await tester.drain({ until: '2d' });
  const id = await idOfTick(0);

  const retried = operations.retry(id, by);
  await expect(retried).rejects.toThrow(DeliveryStateError);
  await expect(retried).rejects.toThrow('run-now');
  await operations.cancel(id, by);
  await expect(operations.retry(id, by)).rejects.toThrow('run-now');
});
