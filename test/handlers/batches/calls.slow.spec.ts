// What the method of a handler with `batchSize` gets, and what becomes of each delivery.
import { setTimeout as delay } from 'node:timers/promises';
import { cancelled, deliveryEvent, failed, postponed, retry, skipped, succeeded } from 'nest-deliveries';
import { Claimer } from '../../../libs/queue/src/workers/claim/claimer';
import { shortLease, type TestOptions } from '../../support/deliveries-app';
import { record } from '../../support/fixture';
import { gate, until } from '../../support/until';
import { noWorkers, sendAll } from '../../support/handlers/jobs';
import { handlerOf, useHandlers } from '../../support/handlers/handlers';
import { shareBatchHandlers } from './shared-handlers';
import { batchHandler, pageViewed, type View, views } from './support';

const fixture = useHandlers();
const { database } = fixture;
const noRetrySoon = { retry: ['1h'] } as const;

/** Starts an application that sends only when the test calls `sendAll`, and records the events. */
async function startWith(events: ReturnType<typeof views>, provider: unknown, options?: TestOptions) {
  const app = await fixture.start([provider], { ...noWorkers, ...options });
  await record(app, ...events);
  return app;
}

const withHandler = fixture.shareHandler((run: (payloads: View[]) => unknown) =>
  fixture.start([batchHandler({ batchSize: 10, ...noRetrySoon }, run).provider], noWorkers),
);

/** Records and sends this many events in the shared application. Returns the `n` of the payloads in each call. */
async function send(count: number, run?: (payloads: View[]) => unknown): Promise<number[][]> {
  const calls: number[][] = [];
  const app = withHandler((payloads) => {
    calls.push(payloads.map(({ n }) => n));
    return run?.(payloads);
  });
  await record(app, ...views(count));
  await sendAll(app);
  return calls;
}

const addHandler = shareBatchHandlers(fixture);

const states = async () =>
  (await fixture.rows()).map(({ status, attempts, last_error }) => `${status} ${attempts} ${last_error ?? ''}`.trim());

describe('a call', () => {
  it('gets up to batchSize payloads with their deliveries, and a list even for one', async () => {
    const seen: unknown[] = [];
    const { provider, calls } = batchHandler({ batchSize: 3 }, (payloads, { deliveries, delivery, event, attempt }) => {
      expect(deliveries.map(({ payload }) => payload)).toEqual(payloads);
      expect({ delivery, attempt, type: event?.type }).toEqual({
        delivery: deliveries[0],
        attempt: 1,
        type: 'page_viewed',
      });
      seen.push(...deliveries.map(({ id }) => id));
    });
    await record(await fixture.start([provider]), ...views(7));

    expect(await fixture.ended()).toMatchObject(Array(7).fill({ status: 'succeeded', attempts: 1 }));
    expect(calls).toEqual([[0, 1, 2], [3, 4, 5], [6]]);
    expect(seen).toEqual((await fixture.rows()).map(({ id }) => id));
  });

  it('starts without waiting for a full batch, and what arrives meanwhile forms the next one', async () => {
    const end = gate();
    const { provider, calls } = batchHandler({ batchSize: 1_000 }, () => end.passed);
    const app = await fixture.start([provider]);
    await record(app, ...views(1));
    await until('the first call runs', () => calls.length);
    for (const event of views(3, 1)) await app.recorder.emit(event);
    end.open();

    await fixture.ended();
    expect(calls).toEqual([[0], [1, 2, 3]]);
  });

  it('counts once for concurrency and for the slots', async () => {
    const end = gate();
    const { provider, calls } = batchHandler({ batchSize: 10, concurrency: 2 }, () => end.passed);
    await record(await fixture.start([provider], { handlers: { concurrency: 4 } }), ...views(40));
    await until('two calls run', () => calls.length === 2);
    expect(await fixture.rows('attempts = 1')).toHaveLength(20);
    end.open();

    await fixture.ended();
    expect(calls.flat().toSorted((a, b) => a - b)).toEqual(Array.from({ length: 40 }, (_, n) => n));
  });

  it.each([
    ['tenants', addHandler({ batchSize: 10, tenant: ({ n }) => n % 2 })],
    ['priorities', addHandler({ batchSize: 10, priority: ({ n }) => 1 + (n % 2) })],
  ])('never mixes %s', async (_, handler) => {
    await handler.send(6);
    expect(handler.calls.map(String)).toEqual(['0,2,4', '1,3,5']);
  });

  it('never mixes event types', async () => {
    const pageLeft = deliveryEvent<View>('page_left');
    const { provider, calls } = batchHandler({ batchSize: 10 }, undefined, [pageViewed, pageLeft]);
    const events = [0, 1, 2, 3].map((n) => (n % 2 === 0 ? pageViewed : pageLeft)({ n }));
    await sendAll(await startWith(events, provider));
    expect(calls.map(String)).toEqual(['0,2', '1,3']);
  });

  const withMaxAge = addHandler({ batchSize: 10, maxAge: '1h' });

  it('leaves out deliveries that are not due, have expired, or are locked', async () => {
    const { app, calls, recordViews } = withMaxAge;
    await recordViews(5);
    await database.query(`
      UPDATE deliveries.deliveries SET due_at = now() + interval '1 minute' WHERE payload->>'n' = '1';
      UPDATE deliveries.deliveries SET waiting_since = now() - interval '61 minutes' WHERE payload->>'n' = '2';
      UPDATE deliveries.deliveries SET due_at = due_at - interval '1 s' WHERE payload->>'n' = '0'`);
    await app().dataSource.transaction(async (tx) => {
      await tx.query(`SELECT FROM deliveries.deliveries WHERE payload->>'n' = '3' FOR UPDATE`);
      await sendAll(app());
    });

    expect(calls).toEqual([[0, 4]]);
    expect(await states()).toEqual(['succeeded 1', 'pending 0', 'failed 1 expired', 'pending 0', 'succeeded 1']);
  });

  it('gets one delivery that was recorded while the handler had an ordering key', async () => {
    const before = handlerOf(pageViewed, { name: 'analytics', orderingKey: () => 'all' });
    await startWith(views(2), before);
    const { provider, calls } = batchHandler({ batchSize: 10 });
    await sendAll(await startWith(views(2, 2), provider));
    expect(calls).toEqual([[2, 3], [0], [1]]);
  });

  it('gets only its first delivery if the claim of the others fails', async () => {
    const claimBatch = jest.spyOn(Claimer.prototype, 'claimBatch').mockRejectedValueOnce(new Error('refused'));
    fixture.onCleanup(() => claimBatch.mockRestore());
    const calls = await send(3);
    expect(calls).toEqual([[0], [1, 2]]);
  });

  it('runs inside handlers.around once, which sees the first delivery', async () => {
    const around = jest.fn((_: unknown, run: () => Promise<unknown>) => run());
    const { provider, calls } = batchHandler({ batchSize: 10, tenant: 'all' });
    await sendAll(await startWith(views(3), provider, { handlers: { around } }));
    expect(calls).toEqual([[0, 1, 2]]);
    expect(around.mock.calls).toMatchObject([[{ handler: 'analytics', payload: { n: 0 } }, expect.anything()]]);
  });
});

describe('the result of a call', () => {
  it.each([
    ['a list of rows', [{ id: 1 }], 'succeeded 1'],
    ['an empty list', [], 'succeeded 1'],
    ['skipped', skipped('bot'), 'succeeded 1 bot'],
    ['failed', failed('schema'), 'failed 1 schema'],
    ['retry', retry(503), 'pending 1 503'],
    ['postponed', postponed('1h'), 'pending 0'],
    ['postponed with onlyThis', postponed('1h', { onlyThis: true }), 'pending 0'],
  ])('applies to all if it is %s', async (_, result, state) => {
    const calls = await send(3, () => result);
    expect(calls).toEqual([[0, 1, 2]]);
    expect(await states()).toEqual(Array(3).fill(state));
    expect(await fixture.rows('claim_token IS NOT NULL')).toEqual([]);
  });

  it('can list one outcome for each payload, where undefined succeeds', async () => {
    const later = postponed('1h', { onlyThis: true });
    const outcomes = [failed('schema'), undefined, retry(503), skipped('bot'), cancelled('gone'), later];
    const calls = await send(6, () => outcomes);
    expect(calls).toHaveLength(1);
    expect(await states()).toEqual([
      'failed 1 schema',
      'succeeded 1',
      'pending 1 503',
      'succeeded 1 bot',
      'cancelled 1 gone',
      'pending 0',
    ]);
  });

  it('can list the outcome of a delivery that runs alone', async () => {
    await send(1, () => [failed('schema')]);
    expect(await states()).toEqual(['failed 1 schema']);
  });

  it('is awaited if it is a list of promises', async () => {
    await send(3, (payloads) => payloads.map(async ({ n }) => (n === 1 ? failed('schema') : undefined)));
    expect(await states()).toEqual(['succeeded 1', 'failed 1 schema', 'succeeded 1']);
  });

  it('is an error if it is the result of Promise.allSettled with a rejection', async () => {
    await send(3, (payloads) =>
      Promise.allSettled(payloads.map(({ n }) => (n === 1 ? Promise.reject(new RangeError('no')) : Promise.resolve()))),
    );
    expect(await states()).toEqual(Array(3).fill('pending 1 RangeError'));
  });

  it('can list outcomes through Promise.allSettled', async () => {
    await send(3, (payloads) =>
      Promise.allSettled(payloads.map(async ({ n }) => (n === 1 ? failed('schema') : undefined))),
    );
    expect(await states()).toEqual(['succeeded 1', 'failed 1 schema', 'succeeded 1']);
  });

  it('is a success if it has rows that only resemble those of Promise.allSettled', async () => {
    const rows = [{ id: 1, status: 'rejected', reason: 'fraud' }, { status: 'rejected' }, null];
    await send(2, () => rows);
    expect(await states()).toEqual(Array(2).fill('succeeded 1'));
  });

  const answeringSecond = (outcome: unknown) => addHandler({ batchSize: 3 }, () => [undefined, outcome, undefined]);

  it.each([
    ['retryAfter', answeringSecond(retry(429, { retryAfter: 600_000 })), 'pending 1 429'],
    ['postponed', answeringSecond(postponed('10m')), 'pending 0'],
  ])('holds the handler if one payload asks for that with %s', async (_, { app, recordViews }, state) => {
    await recordViews(3);
    await app().workers.sendDue();
    expect(await states()).toEqual(['succeeded 1', state, 'succeeded 1']);
    const held = `SELECT FROM deliveries.delivery_lanes WHERE held_until > now() + interval '9 minutes'`;
    await until('the handler is held', async () => (await database.query(held)).length);
  });

  const returning = (result: unknown, options = {}) =>
    addHandler({ batchSize: 10, ...noRetrySoon, ...options }, () => result);

  it.each([
    ['of another length', returning([failed('schema')]), 'must have the length of its batch, 2; got 1'],
    ['with a function', returning([undefined, failed]), 'returned the function failed without calling it'],
    [
      'of a transaction',
      returning([undefined, failed('schema')], { transactional: true }),
      'commits for all payloads or none',
    ],
  ])('is an error if it is a list %s', async (_, handler, message) => {
    await handler.send(2);
    expect(await states()).toEqual(Array(2).fill('pending 1 TypeError'));
    expect(fixture.errors).toEqual([expect.stringContaining(message)]);
  });

  it('gives way to an error that handlers.around throws afterwards', async () => {
    const around = (_: unknown, run: () => Promise<unknown>) => run().then(() => Promise.reject(new RangeError('no')));
    const { provider } = batchHandler({ batchSize: 10, tenant: 'all', ...noRetrySoon }, () => [
      undefined,
      failed('schema'),
    ]);
    await sendAll(await startWith(views(2), provider, { handlers: { around } }));
    expect(await states()).toEqual(Array(2).fill('pending 1 RangeError'));
  });
});

describe('a bad payload', () => {
  const throwsAt = (bad: number) => (payloads: View[]) => {
    if (payloads.some(({ n }) => n === bad)) throw new RangeError('bad');
  };

  it('costs the others of its batch one attempt', async () => {
    const { provider, calls } = batchHandler({ batchSize: 4, retry: [10, 10] }, throwsAt(2));
    await record(await fixture.start([provider]), ...views(4));
    await fixture.ended();

    expect(await states()).toEqual(['succeeded 2', 'succeeded 2', 'failed 3 RangeError', 'succeeded 2']);
    expect(calls[0]).toEqual([0, 1, 2, 3]);
    expect(fixture.errors[0]).toMatch(/^Handler "analytics" failed on delivery \S+ and 3 more in its batch, attempt 1/);
    const firstAttempts = await database.query('SELECT error_class FROM deliveries.delivery_attempts WHERE number = 1');
    expect(firstAttempts).toEqual(Array(4).fill({ error_class: 'RangeError' }));
  });

  const withOneAttempt = addHandler({ batchSize: 4, maxAttempts: 1 }, throwsAt(2));

  it('fails them all with maxAttempts: 1', async () => {
    await withOneAttempt.send(4);
    expect(await states()).toEqual(Array(4).fill('failed 1 RangeError'));
  });

  it('makes the calls of its tenant take one delivery until one succeeds, and leaves other tenants alone', async () => {
    const { provider, calls } = batchHandler({ batchSize: 3, tenant: ({ shop }) => shop, ...noRetrySoon }, throwsAt(0));
    await record(await fixture.start([provider]), ...views(7, 0, { shop: 'a' }), ...views(6, 10, { shop: 'b' }));
    await fixture.reach(10);

    expect(calls.filter(([n]) => n! < 10)).toEqual([[0, 1, 2], [3], [4, 5, 6]]);
    expect(calls.filter(([n]) => n! >= 10).map(String)).toEqual(['10,11,12', '13,14,15']);
  });
});

describe('a long call', () => {
  const long = { batchSize: 10, sendTimeout: '1m', ...noRetrySoon } as const;
  const leaseEnds = async () => (await fixture.rows()).map(({ lease_expires_at }) => Number(lease_expires_at));

  it('renews the leases of all its deliveries, also while one of them is locked', async () => {
    const end = gate();
    const { provider, calls } = batchHandler(long, () => end.passed);
    const app = await fixture.start([provider], shortLease);
    await record(app, ...views(3));
    await until('the call runs', () => calls.length);

    await app.dataSource.transaction(async (tx) => {
      await tx.query(`SELECT FROM deliveries.deliveries WHERE payload->>'n' = '1' FOR UPDATE`);
      const before = await leaseEnds();
      const areRenewed = async () => (await leaseEnds()).filter((time, n) => time > before[n]!).length === 2;
      await until('the other two are renewed', areRenewed);
    });
    end.open();
    await fixture.ended();
    expect(await states()).toEqual(Array(3).fill('succeeded 1'));
  });

  it.each([
    ['throws', (signal: AbortSignal) => delay(60_000, undefined, { signal })],
    ['returns early', (signal: AbortSignal) => delay(60_000, undefined, { signal }).catch(() => undefined)],
  ])('that a cancel aborts runs again for the others without a counted attempt, if it %s', async (_, stop) => {
    const { provider, calls } = batchHandler(long, (payloads, { signal }) =>
      payloads.length === 3 ? stop(signal) : undefined,
    );
    const app = await fixture.start([provider], shortLease);
    await record(app, ...views(3));
    await until('the call runs', () => calls.length);
    await app.operations.cancel((await fixture.rows())[0].id, { actor: 'ada' });

    expect((await fixture.ended()).slice(1)).toMatchObject(Array(2).fill({ status: 'succeeded', attempts: 1 }));
    expect(calls.map(String)).toEqual(['0,1,2', '1,2']);
  });

  const timingOut = addHandler({ ...long, sendTimeout: 100 }, (_, { signal }) => delay(60_000, undefined, { signal }));

  it('has one sendTimeout for all its deliveries', async () => {
    await timingOut.send(3);
    expect(await states()).toEqual(Array(3).fill('pending 1 timeout'));
  });

  it('that a shutdown interrupts leaves all its deliveries due, even with maxAttempts: 1', async () => {
    const { provider, calls } = batchHandler({ ...long, maxAttempts: 1 }, async (_, { signal }) => {
      await delay(60_000, undefined, { signal }).catch(() => undefined);
      return [succeeded(), retry('aborted'), retry('aborted')];
    });
    const app = await fixture.start([provider], { shutdownGrace: 10 });
    await record(app, ...views(3));
    await until('the call runs', () => calls.length);
    await app.close();
    expect((await fixture.rows()).map(({ status }) => status)).toEqual(['succeeded', 'pending', 'pending']);
  });
});

it('setOutput refuses each delivery of a batch, and names the option', async () => {
  let results: PromiseSettledResult<void>[] = [];
  const { provider } = batchHandler({ batchSize: 2 }, async (_, { deliveries }) => {
    results = await Promise.allSettled(deliveries.map((delivery) => app.operations.setOutput(delivery, 'done')));
  });
  const app = await startWith(views(2), provider);
  await sendAll(app);
  const refusal = { status: 'rejected', reason: { message: expect.stringContaining('a handler with batchSize') } };
  expect(results).toMatchObject([refusal, refusal]);
});
