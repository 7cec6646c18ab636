// How the deliveries of a failed call share calls again with `batchRetries`, and how a bad payload ends up alone.
import { setTimeout as delay } from 'node:timers/promises';
import { Logger } from '@nestjs/common';
import { type AroundHandler, failed, retry, skipped } from 'nest-deliveries';
import { Claimer } from '../../../libs/queue/src/workers/claim/claimer';
import { Lease } from '../../../libs/queue/src/workers/send/call-lease';
import { record } from '../../support/fixture';
import { gate, until } from '../../support/until';
import { controlSendTimeout } from '../../support/waits';
import { noWorkers, sendAll } from '../../support/handlers/jobs';
import { useHandlers } from '../../support/handlers/handlers';
import { shareBatchHandlers } from './shared-handlers';
import { batchHandler, type View, views } from './support';

const fixture = useHandlers();
const { database } = fixture;

/** Counts the deliveries by status and number of attempts. */
async function countStates(): Promise<Record<string, number>> {
  const counts: Record<string, number> = {};
  for (const { status, attempts } of await fixture.ended()) {
    counts[`${status} ${attempts}`] = (counts[`${status} ${attempts}`] ?? 0) + 1;
  }
  return counts;
}

const withBatchRetries: typeof batchHandler = (options, run) => batchHandler({ ...options, batchRetries: true }, run);
const sizesOf = (calls: readonly number[][]): number[] => calls.map(({ length }) => length);
const untilAborted = (signal: AbortSignal) => delay(60_000, undefined, { signal });
const has = (payloads: readonly View[], wanted: number): boolean => payloads.some(({ n }) => n === wanted);

/** An application without workers. A handler's other options don't change what it records. */
const sharedWeb = fixture.share(() => fixture.start([withBatchRetries({ batchSize: 10 }).provider], noWorkers));

/** Records events before a worker runs, so that they all are due for its first call. */
async function recordBacklog(provider: unknown, count: number) {
  const app = await fixture.start([provider], noWorkers);
  await record(app, ...views(count));
  return app;
}

it('the attempt of a call is the lowest among its deliveries, without their early attempts', async () => {
  const numbers: number[] = [];
  const { provider, calls } = withBatchRetries({ batchSize: 10 }, (_, { attempt }) => void numbers.push(attempt));
  await record(sharedWeb(), ...views(3));
  await database.query(`UPDATE deliveries.deliveries SET attempts = 12, early_attempts = (payload->>'n')::int`);

  await fixture.start([provider]);
  await fixture.ended();

  expect({ calls, numbers }).toEqual({ calls: [[0], [1, 2]], numbers: [13, 11] });
});

describe('after one failed call', () => {
  it('500 deliveries need nine calls, and a newer event waits only for those', async () => {
    const { provider, calls } = withBatchRetries({ batchSize: 500, retry: ['1h'] }, () =>
      calls.length === 1 ? retry(503) : undefined,
    );
    const web = await recordBacklog(provider, 500);
    await sendAll(web);
    await database.query(`UPDATE deliveries.deliveries SET due_at = now() - interval '1 h'`);
    await record(web, ...views(1, 500));

    await fixture.start([provider]);

    expect(await countStates()).toEqual({ 'succeeded 2': 500, 'succeeded 1': 1 });
    expect(sizesOf(calls)).toEqual([500, 1, 2, 4, 8, 16, 32, 64, 128, 245, 1]);
    expect(calls.at(-1)).toEqual([500]);
  });

  it.each([true, false])('its deliveries fall due together only with batchRetries (%p)', async (batchRetries) => {
    const { provider } = batchHandler({ batchSize: 50, batchRetries, retry: ['10d'], maxAge: '30d' }, () => retry(503));
    await sendAll(await recordBacklog(provider, 50));
    const dueTimes = (await fixture.rows()).map(({ due_at }) => Number(due_at));
    // The jitter spreads them over two days.
    expect(Math.max(...dueTimes) - Math.min(...dueTimes) < 3_600_000).toBe(batchRetries);
  });

  it.each([
    ['a 503', 500, 50, () => retry(503)],
    ['a 429', 200, 25, () => retry(429, { retryAfter: 200 })],
  ])('with %s, %d deliveries need at most %d calls', async (_, count, maxCalls, answer) => {
    const { provider, calls } = withBatchRetries({ batchSize: count }, () =>
      calls.length === 1 ? answer() : undefined,
    );
    await record(sharedWeb(), ...views(count));
    await fixture.start([provider]);
    expect(await countStates()).toEqual({ 'succeeded 2': count });
    expect(calls.length - 1).toBeLessThanOrEqual(maxCalls);
  });

  it('that has timed out, its deliveries share calls', async () => {
    const slow = withBatchRetries({ batchSize: 63, sendTimeout: 50, retry: ['1h'] }, (_, { signal }) =>
      untilAborted(signal),
    );
    await sendAll(await recordBacklog(slow.provider, 63));
    await database.query('UPDATE deliveries.deliveries SET due_at = now()');
    const { provider, calls } = withBatchRetries({ batchSize: 63 });
    await fixture.start([provider]);
    await fixture.ended();
    expect(sizesOf(calls)).toEqual([1, 2, 4, 8, 16, 32]);
  });

  it('that a shutdown has aborted, the log counts its deliveries, and they share calls', async () => {
    const slow = withBatchRetries({ batchSize: 100 }, (_, { signal }) => untilAborted(signal));
    await record(sharedWeb(), ...views(100));
    const app = await fixture.start([slow.provider], { shutdownGrace: 10 });
    await until('the call runs', () => slow.calls.length);
    await app.close();
    const warnings = jest.mocked(Logger.prototype).warn.mock.calls.map(([entry]) => String(entry));
    expect(warnings.findLast((line) => line.includes('still being sent'))).toMatch(/^100 deliveries are still/);

    const { provider, calls } = withBatchRetries({ batchSize: 100 });
    await fixture.start([provider]);
    await fixture.ended();
    expect(sizesOf(calls)).toEqual([1, 2, 4, 8, 16, 32, 37]);
  });

  it('and a retry by an operator, its deliveries share calls', async () => {
    const { provider, calls } = withBatchRetries({ batchSize: 15 }, () =>
      calls.length === 1 ? failed(400) : undefined,
    );
    const web = await recordBacklog(provider, 15);
    await sendAll(web);
    for (const { id } of await fixture.rows()) await web.operations.retry(id, { actor: 'ada' });
    await fixture.start([provider]);
    expect(await countStates()).toEqual({ 'succeeded 2': 15 });
    expect(sizesOf(calls)).toEqual([15, 1, 2, 4, 8]);
  });
});

describe('a shared retry', () => {
  /** Stores deliveries as if their first attempts had failed, due in the order of their payloads. */
  async function recordRetries(count: number): Promise<void> {
    await record(sharedWeb(), ...views(count));
    await database.query(`
      UPDATE deliveries.deliveries
         SET attempts = 1, last_error = '503', due_at = now() - (100 - (payload->>'n')::integer) * interval '1 s'`);
  }

  it.each([
    ['throws', {}, () => Promise.reject(new RangeError('bad')), 'failed'],
    ['returns failed', {}, () => failed('schema'), 'failed'],
    ['returns skipped', {}, () => skipped('bot'), 'succeeded'],
    ['returns skipped in a transaction', { transactional: true }, () => skipped('bot'), 'succeeded'],
  ])('that %s counts only once the bad payload is alone', async (_, options, answer, status) => {
    const { provider, calls } = withBatchRetries({ batchSize: 10, maxAttempts: 2, ...options }, (payloads) =>
      has(payloads, 2) ? answer() : undefined,
    );
    await recordRetries(6);
    await fixture.start([provider]);

    await fixture.ended();
    const ended = await fixture.rows();
    expect(calls.map(String)).toEqual(['0', '1,2', '1', '2,3', '2', '3', '4,5']);
    expect(ended[2]).toMatchObject({ status, attempts: 2, last_error: expect.any(String) });
    expect(ended.toSpliced(2, 1)).toMatchObject(Array(5).fill({ status: 'succeeded', attempts: 2, last_error: null }));
  });

  it('fails only the bad payload if around turns the errors of all retries into failures', async () => {
    const around: AroundHandler = ({ attempt }, run) => (attempt === 1 ? run() : run().catch(() => failed('final')));
    const { provider } = withBatchRetries({ batchSize: 10, tenant: 'all' }, (payloads) => {
      if (has(payloads, 4)) throw new RangeError('bad');
    });
    await recordRetries(8);
    await fixture.start([provider], { handlers: { around } });
    expect(await countStates()).toEqual({ 'succeeded 2': 7, 'failed 2': 1 });
  });

  it('that is throttled holds the handler, and uses no attempt', async () => {
    const { provider, calls } = withBatchRetries({ batchSize: 10, retry: ['1h', '1h'] }, (payloads) =>
      payloads.length > 1 ? retry(429, { retryAfter: '10m' }) : undefined,
    );
    await recordRetries(4);
    await fixture.start([provider]);
    const held = `SELECT FROM deliveries.delivery_lanes WHERE held_until > now() + interval '9 minutes'`;
    await until('the handler is held', async () => (await database.query(held)).length);
    await until('the claims are back', async () => (await fixture.rows('claim_token IS NOT NULL')).length === 0);
    expect(calls).toEqual([[0], [1, 2]]);
    expect((await fixture.rows()).map(({ attempts }) => attempts)).toEqual([2, 1, 1, 1]);
  });

  it.each([
    ['keeps its size after one throttle', (call: number) => call % 2 === 0, [1, 2, 2, 4, 4]],
    ['returns to one after two throttles in a row', (call: number) => call === 3 || call === 4, [1, 2, 4, 4, 1, 2, 1]],
  ])('%s', async (_, isThrottled, sizes) => {
    const { provider, calls } = withBatchRetries({ batchSize: 10 }, () =>
      isThrottled(calls.length) ? retry(429, { retryAfter: 20 }) : undefined,
    );
    await recordRetries(7);
    await fixture.start([provider]);
    expect(await countStates()).toEqual({ 'succeeded 2': 7 });
    expect(sizesOf(calls)).toEqual(sizes);
  });

  it('that ignores its timeout uses no attempt, and is not due while it may still run', async () => {
    const end = gate();
    fixture.onCleanup(end.open);
    const timeOut = controlSendTimeout();
    const { provider, calls } = withBatchRetries({ batchSize: 10 }, (payloads) => payloads.length > 1 && end.passed);
    await recordRetries(3);
    await fixture.start([provider], { shutdownGrace: 10 });
    await until('the shared call runs', () => calls.length === 2);
    // The worker waits for a late result until the last second of the lease.
    const left = jest
      .spyOn(Lease.prototype, 'left')
      .mockReturnValue(3_600_000)
      .mockReturnValueOnce(0)
      .mockReturnValueOnce(0);
    fixture.onCleanup(() => left.mockRestore());
    await timeOut();

    const waiting = `claim_token IS NULL AND attempts = 1 AND due_at > now() + interval '50 minutes'`;
    await until('both are back in the queue', async () => (await fixture.rows(waiting)).length === 2);
    expect(calls).toEqual([[0], [1, 2]]);
  });

  it.each(['together', 'one by one after an error'])(
    'rests after two failures, deferred %s, while a new event goes ahead',
    async (how) => {
      const deferRetries = jest.spyOn(Claimer.prototype, 'deferRetries');
      fixture.onCleanup(() => deferRetries.mockRestore());
      if (how !== 'together') deferRetries.mockRejectedValue(new Error('refused'));
      const statesAtNewEvent: string[] = [];
      const { provider, calls } = withBatchRetries({ batchSize: 10, retry: ['1h', '1h'] }, async (payloads) => {
        if (has(payloads, 5)) {
          statesAtNewEvent.push(
            ...(await fixture.rows()).map(({ attempts, last_error }) => `${attempts} ${last_error}`),
          );
        }
        return calls.length <= 2 ? retry(500) : undefined;
      });
      await recordRetries(6);
      await database.query(
        `UPDATE deliveries.deliveries SET attempts = 0, last_error = NULL WHERE payload->>'n' = '5'`,
      );
      await fixture.start([provider]);

      await fixture.reach(4);
      expect(calls.flat()).toEqual([0, 1, 5, 2, 3, 4]);
      expect(statesAtNewEvent.slice(2, 5)).toEqual(['1 503', '1 503', '1 503']);
    },
  );

  it('has one number of attempt, and no delivery whose worker has crashed', async () => {
    const { provider, calls } = withBatchRetries({ batchSize: 10 });
    await recordRetries(9);
    await database.query(`
      UPDATE deliveries.deliveries SET attempts = 0 WHERE payload->>'n' = '4';
      UPDATE deliveries.deliveries SET attempts = 2 WHERE payload->>'n' = '5';
      UPDATE deliveries.deliveries SET crashes = 1 WHERE payload->>'n' = '6';
      UPDATE deliveries.deliveries SET claim_token = gen_random_uuid(), lease_expires_at = now() WHERE payload->>'n' = '7'`);
    await fixture.start([provider]);
    await fixture.ended();
    expect(calls.map(String)).toEqual(['0', '1,2', '3,8', '4', '5', '6', '7']);
  });
});

describe('an Error in the list that a handler returns', () => {
  const addHandler = shareBatchHandlers(fixture);
  const returning = (list: unknown[], options = {}) =>
    addHandler({ batchSize: 10, batchRetries: true, retry: ['1h'], ...options }, () => list);
  const errors = async () => (await fixture.rows()).map(({ status, last_error }) => `${status} ${last_error}`);

  const withMixedList = returning([{ id: 1 }, new RangeError('down'), failed('schema')]);

  it('retries its delivery, and is logged and stored with that one', async () => {
    await withMixedList.send(3);

    expect(await errors()).toEqual(['succeeded null', 'pending RangeError', 'failed schema']);
    const { id } = (await fixture.rows())[1];
    expect(fixture.errors).toEqual([expect.stringContaining(`failed on delivery ${id}, attempt 1`)]);
    const stored =
      'SELECT delivery_id, error_class FROM deliveries.delivery_attempts WHERE error_class IS NOT NULL AND delivery_id IN (SELECT id FROM deliveries.deliveries)';
    expect(await database.query(stored)).toEqual([{ delivery_id: id, error_class: 'RangeError' }]);
  });

  it.each([
    [
      'has no other outcome',
      2,
      returning([undefined, new RangeError('down')]),
      ['succeeded null', 'pending RangeError'],
    ],
    ['has one item', 1, returning([new RangeError('down')]), ['pending RangeError']],
    ['has another length', 3, returning([new RangeError('down')]), Array(3).fill('pending RangeError')],
    [
      'ends a transaction',
      2,
      returning([1, new RangeError('down')], { transactional: true }),
      Array(2).fill('pending RangeError'),
    ],
  ])('is no success if the list %s', async (_, count, { send }, expected) => {
    await send(count);
    expect(await errors()).toEqual(expected);
  });
});
