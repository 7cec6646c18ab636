// Metrics, stories and the testing kit show each delivery of a batch as if it had run alone.
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { type EndedAttempt, failed, gaveUp, postponed } from 'nest-deliveries';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import { attemptChannel } from '../../../libs/queue/src';
import { record, useApp } from '../../support/fixture';
import { noWorkers, sendAll } from '../../support/handlers/jobs';
import { handlerOf } from '../../support/handlers/handlers';
import { batchHandler, pageViewed, views } from './support';

const fixture = useApp();
const { database } = fixture;

it('each delivery has its own attempt in the counts, with its own waiting time, and in its story', async () => {
  const ended: EndedAttempt[] = [];
  const note = (attempt: unknown): void => void ended.push(attempt as EndedAttempt);
  subscribe(attemptChannel, note);
  fixture.onCleanup(() => unsubscribe(attemptChannel, note));
  const { provider } = batchHandler({ batchSize: 10 }, () => [undefined, failed('schema'), undefined]);
  const app = await fixture.start([provider], noWorkers);
  await record(app, ...views(3));
  await database.query(
    `UPDATE deliveries.deliveries SET due_at = now() - (3 - (payload->>'n')::integer) * interval '1 h'`,
  );

  await sendAll(app);

  expect(app.tally.of('handlers')).toEqual({ succeeded: 2, retried: 0, failed: 1, lease_lost: 0 });
  const rows = await fixture.rows();
  const attempts = rows.map(({ id }) => ended.find(({ deliveryId }) => deliveryId === id)!);
  expect(attempts.map(({ waitedMs }) => Math.round(waitedMs! / 3_600_000))).toEqual([3, 2, 1]);
  expect(await app.operations.show(rows[2].id)).toMatchObject({ status: 'succeeded', durationMs: expect.any(Number) });
  const story = JSON.stringify(await app.operations.story('page-1'));
  expect(story).toContain(rows[1].id);
  expect(story).toContain('schema');
  expect(story).not.toContain(rows[0].id);
});

it('each delivery that fails gets its own reaction', async () => {
  const { provider } = batchHandler({ batchSize: 10 }, () => [failed('schema'), undefined, failed('schema')]);
  const lost: number[] = [];
  const reaction = handlerOf(gaveUp(pageViewed, 'analytics'), { name: 'lost' }, ({ payload }) => lost.push(payload.n));
  const app = await fixture.start([provider, reaction], noWorkers);
  await record(app, ...views(3));
  await sendAll(app);
  expect(lost.toSorted((a, b) => a - b)).toEqual([0, 2]);
});

it('the testing kit plays each delivery, and an earlier failure does not shrink its next batch', async () => {
  const later = postponed('1h', { onlyThis: true });
  const { provider, calls } = batchHandler({ batchSize: 10, retry: ['1h'] }, (payloads) => {
    if (payloads.length === 2) throw new RangeError('down');
    return [undefined, later, failed('schema')];
  });
  const app = await fixture.start([provider], { imports: [DeliveriesTestingModule] });
  const tester = app.module.get(DeliveriesTester);
  const drain = async () => (await tester.drain()).map(({ delivery, outcome }) => [delivery.payload, outcome]);

  await tester.recorder.emit(views(2));
  expect(await drain()).toEqual([0, 1].map((n) => [{ n }, 'retried']));
  await tester.recorder.emit(views(3, 2));
  expect(await drain()).toEqual(['succeeded', 'postponed', 'failed'].map((outcome, n) => [{ n: n + 2 }, outcome]));
  expect(calls).toHaveLength(2);
});
