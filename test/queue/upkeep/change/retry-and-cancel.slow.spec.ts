import {
  cancelled,
  DeliveryNotFoundError,
  DeliveryStateError,
  failed,
  InvalidRequestError,
  OrderedPurgeError,
  retry,
  succeeded,
  TransactionRequiredError,
  type DeliveryFilter,
} from 'nest-deliveries';
import { randomUUID } from 'node:crypto';
import { enqueue, enqueueOne } from '../../../support/channels/enqueue';
import { useApp } from '../../../support/fixture';
import { gate, until } from '../../../support/until';
import { attemptsOf, rowOf } from '../../../support/database/rows';
import { scriptedChannel, type ScriptedChannel } from '../../../support/channels/scripted-channel';
import type { DeliveriesApp } from '../../../support/deliveries-app';
import { emptyQueue } from '../../support/empty-queue';

const fixture = useApp({ database: 'shared' });
const { database } = fixture;
const actor = 'ops@example.com';

const mail = scriptedChannel({ name: 'mail', maxAge: '1d' });
const post = scriptedChannel({ name: 'post', maxAge: '1d' });
const final = scriptedChannel({ name: 'final', maxAge: '1d', revivesCancelled: false });
const withoutWorkers = fixture.share(() => fixture.start([mail.type, post.type, final.type], { run: [] }));

/** The application without workers, whose deliveries stay unchanged, unless the test calls `startWith`. */
let app: DeliveriesApp;

beforeEach(async () => {
  await emptyQueue(database);
  app = withoutWorkers();
});

/** Starts an application with workers. They don't poll, so that only the test's actions wake them. */
async function startWith(channel: ScriptedChannel): Promise<void> {
  app = await fixture.start([channel.type], { pollInterval: '1h' });
}

/**
 * Updates a delivery with SQL.
 *
 * @param set The SET clause
 */
const make = (id: string, set: string): Promise<unknown> =>
  database.query(`UPDATE deliveries.deliveries SET ${set} WHERE id = $1`, [id]);

const hasFailed = "status = 'failed', settled_at = clock_timestamp(), attempts = 1, last_error = '410'";

const audit = (id: string): Promise<Record<string, unknown>[]> =>
  database.query('SELECT type, actor, payload FROM deliveries.events WHERE delivery_id = $1 ORDER BY occurred_at', [
    id,
  ]);

describe('retry', () => {
  it('makes a failed delivery due now, resets its age, backoff and crashes, and is recorded in the same transaction', async () => {
    const deadline = new Date(Date.now() + 3_600_000);
    const id = await enqueueOne(app, mail, {}, { deadline });
    await make(
      id,
      `${hasFailed.replace('attempts = 1', 'attempts = 5')}, crashes = 4, waiting_since = waiting_since - interval '3 days', due_at = due_at - interval '2 days'`,
    );
    const began = new Date();

    const { dueAt, restartedBehind } = await app.operations.retry(id, { actor });

    const [row] = await database.query(
      `SELECT status, attempts, attempts_at_retry, crashes, settled_at, deadline, due_at, retried_at, claim_token,
              d.xmin = e.xmin AS together
         FROM deliveries.deliveries d JOIN deliveries.events e ON e.delivery_id = d.id WHERE d.id = $1`,
      [id],
    );
    const near = (value: unknown): boolean => Number(value) >= began.getTime() && Number(value) <= Date.now() + 1;
    expect(row).toMatchObject({
      status: 'pending',
      attempts: 5,
      attempts_at_retry: 5,
      crashes: 0,
      settled_at: null,
      deadline,
      claim_token: null,
      together: true,
    });
    expect([near(row!['due_at']), near(row!['retried_at']), near(dueAt)]).toEqual([true, true, true]);
    expect(restartedBehind).toBe(0);
    expect(await audit(id)).toEqual([
      { type: 'delivery_retried', actor, payload: { channel: 'mail', restartedBehind: 0 } },
    ]);
  });

  it('sends the delivery again under the same id, and wakes the workers of this process', async () => {
    const channel = scriptedChannel({ name: 'mail', maxAge: '1d' });
    channel.on('fails once', (_, { number }) => (number === 1 ? failed(410) : succeeded()));
    await startWith(channel);
    const id = await enqueueOne(app, channel, { script: 'fails once' });
    app.workers.wake();
    await until('it has failed', async () => (await rowOf(database, id)).status === 'failed');
    // Far older than `maxAge`, so it can only be sent if the retry resets its age.
    await make(id, "waiting_since = waiting_since - interval '30 days'");

    await app.operations.retry(id, { actor });

    await until('it has arrived', async () => (await rowOf(database, id)).status === 'succeeded');
    expect(channel.calls.map((call) => [call.id, call.attempt])).toEqual([
      [id, 1],
      [id, 2],
    ]);
    expect(await attemptsOf(database, id)).toEqual([{ number: 1, outcome: 'failed', error: '410' }]);
  });

  it('sends a delivery again that its channel had cancelled, without having blocked the next one of its key', async () => {
    const channel = scriptedChannel({ name: 'mail', maxAge: '1d' });
    channel.on('cancels once', (_, { number }) => (number === 1 ? cancelled('no_server') : succeeded()));
    await startWith(channel);
    const [inOrder, next] = await enqueue(app, channel, [{ script: 'cancels once' }, {}], { orderingKey: 'a' });
    const id = await enqueueOne(app, channel, { script: 'cancels once' });
    app.workers.wake();
    await until('the next one was sent', async () => (await rowOf(database, next!)).status === 'succeeded');
    expect((await rowOf(database, inOrder!)).status).toBe('cancelled');
    await until('it is cancelled', async () => (await rowOf(database, id)).status === 'cancelled');
    expect(await attemptsOf(database, id)).toEqual([{ number: 1, outcome: 'failed', error: 'no_server' }]);
    await app.operations.retry(id, { actor });
    await until('it was sent', async () => (await rowOf(database, id)).status === 'succeeded');
  });

  it('revives a cancelled delivery if it has no ordering key and its channel allows it', async () => {
    const ids = [
      await enqueueOne(app, mail, {}),
      await enqueueOne(app, mail, {}, { orderingKey: 'k' }),
      await enqueueOne(app, final, {}),
    ];
    for (const id of ids) {
      await app.operations.cancel(id, { actor });
    }
    await app.operations.retry(ids[0]!, { actor });
    expect(await rowOf(database, ids[0]!)).toMatchObject({ status: 'pending', settled_at: null });
    for (const [id, reason] of [
      [ids[1]!, /ordering key/],
      [ids[2]!, /revivesCancelled/],
    ] as const) {
      const refused = app.operations.retry(id, { actor });
      await expect(refused).rejects.toMatchObject({ code: 'DELIVERIES_STATE', status: 'cancelled', inFlight: false });
      await expect(refused).rejects.toThrow(reason);
      expect(await audit(id)).toHaveLength(1);
    }
  });

  it('refuses a delivery whose deadline has passed, with that reason', async () => {
    const id = await enqueueOne(app, mail, {}, { deadline: new Date(Date.now() + 60_000) });
    await make(id, `${hasFailed}, deadline = clock_timestamp() - interval '1 second'`);
    await expect(app.operations.retry(id, { actor })).rejects.toThrow(/is failed: no retry. Its deadline has passed/);
    expect(await rowOf(database, id)).toMatchObject({ status: 'failed' });
    expect(await audit(id)).toEqual([]);
  });

  it('sends a failed head before the deliveries behind it, and can restart their age', async () => {
    const channel = scriptedChannel({ name: 'mail', maxAge: '1d' });
    channel.on('fails once', (_, { number }) => (number === 1 ? failed(410) : succeeded()));
    await startWith(channel);
    const head = await enqueueOne(app, channel, { script: 'fails once', n: 0 }, { orderingKey: 'k' });
    const behind = await enqueue(app, channel, [{ n: 1 }, { n: 2 }], { orderingKey: 'k' });
    const elsewhere = await enqueueOne(app, channel, { script: 'gated', n: 9 }, { orderingKey: 'other' });
    app.workers.wake();
    await until('the head has failed', async () => (await rowOf(database, head)).status === 'failed');
    await until('the other key is done', async () => (await rowOf(database, elsewhere)).status === 'succeeded');
    // All are older than `maxAge`: without the reset, those behind the head would expire one by one.
    await database.query("UPDATE deliveries.deliveries SET waiting_since = waiting_since - interval '30 days'");

    const { restartedBehind } = await app.operations.retry(head, { actor, restartAgeBehind: true });

    expect(restartedBehind).toBe(2);
    await until('all have arrived', async () => (await rowOf(database, behind[1]!)).status === 'succeeded');
    expect(channel.calls.filter(({ id }) => id !== elsewhere).map(({ payload }) => payload.n)).toEqual([0, 0, 1, 2]);
    const [other] = await database.query<{ retried_at: Date | null }>(
      'SELECT retried_at FROM deliveries.deliveries WHERE id = $1',
      [elsewhere],
    );
    expect(other!.retried_at).toBeNull();
    expect(await audit(head)).toMatchObject([{ payload: { restartedBehind: 2 } }]);
  });

  it('does not restart the age of the deliveries behind it by default', async () => {
    const [head, behind] = await enqueue(app, mail, [{}, {}], { orderingKey: 'k' });
    await make(head!, hasFailed);
    expect(await app.operations.retry(head!, { actor })).toMatchObject({ restartedBehind: 0 });
    const rows = await database.query('SELECT id FROM deliveries.deliveries WHERE retried_at IS NULL');
    expect(rows).toEqual([{ id: behind }]);
  });

  it('requires an actor', async () => {
    const id = await enqueueOne(app, mail, {});
    await make(id, hasFailed);
    for (const invalid of ['', 'x'.repeat(201), 'a\0b', '\ud800', undefined as unknown as string]) {
      await expect(app.operations.retry(id, { actor: invalid })).rejects.toThrow(InvalidRequestError);
      await expect(app.operations.cancel(id, { actor: invalid })).rejects.toThrow(/^actor must/);
    }
    // As a caller in plain JavaScript might do.
    const nothing = undefined as never;
    const calls: (() => Promise<unknown>)[] = [
      () => app.operations.retry(id, nothing),
      () => app.operations.cancel(id, nothing),
      () => app.operations.begin('retry', { channel: 'mail' }, nothing),
      () => app.operations.sendNow({ channel: 'mail' }, nothing),
      () => app.operations.begin('retry', nothing, { actor: 'ada' }),
      () => app.operations.preview('retry', nothing),
      () => app.operations.pause({ channel: 'mail' }, nothing),
      () => app.operations.pause(nothing, { actor: 'ada' }),
      () => app.operations.resume({ channel: 'mail' }, nothing),
      () => app.operations.list(null as never),
      () => app.dataSource.transaction((tx) => app.operations.purge(tx, mail.type, nothing)),
    ];
    for (const call of calls) await expect((async () => call())()).rejects.toThrow(InvalidRequestError);
    expect(await rowOf(database, id)).toMatchObject({ status: 'failed' });
  });
});

describe('cancel', () => {
  it('ends a pending or failed delivery, and records an event in the same transaction', async () => {
    const [pending, broken] = await enqueue(app, mail, [{}, {}]);
    await make(broken!, hasFailed);
    expect(await app.operations.cancel(pending!, { actor })).toEqual({ was: 'pending', wasInFlight: false });
    expect(await app.operations.cancel(broken!, { actor })).toEqual({ was: 'failed', wasInFlight: false });
    for (const [id, was] of [
      [pending!, 'pending'],
      [broken!, 'failed'],
    ] as const) {
      const [row] = await database.query(
        `SELECT status, settled_at IS NOT NULL AS settled, d.xmin = e.xmin AS together
           FROM deliveries.deliveries d JOIN deliveries.events e ON e.delivery_id = d.id WHERE d.id = $1`,
        [id],
      );
      expect(row).toEqual({ status: 'cancelled', settled: true, together: true });
      expect(await audit(id)).toEqual([
        { type: 'delivery_cancelled', actor, payload: { channel: 'mail', was, inFlight: false } },
      ]);
      await expect(app.operations.cancel(id, { actor })).rejects.toMatchObject({ status: 'cancelled' });
    }
    expect(await attemptsOf(database, pending!, broken!)).toEqual([]);
  });

  it('releases the next delivery of a key immediately if the head was waiting for a retry', async () => {
    const channel = scriptedChannel({ name: 'mail', maxAge: '1d', retry: { first: '1h', max: '1h' } });
    channel.on('busy', () => retry(503));
    await startWith(channel);
    const head = await enqueueOne(app, channel, { script: 'busy' }, { orderingKey: 'k' });
    const next = await enqueueOne(app, channel, {}, { orderingKey: 'k' });
    app.workers.wake();
    await until('it backs off', async () => (await rowOf(database, head)).last_error === '503');
    expect(await rowOf(database, next)).toMatchObject({ status: 'pending', attempts: 0 });

    await app.operations.cancel(head, { actor });

    await until('the next has arrived', async () => (await rowOf(database, next)).status === 'succeeded');
    expect(channel.calls.map(({ id }) => id)).toEqual([head, next]);
  });

  it('drops the outcome of an attempt in flight, and releases the next delivery when its lease ends', async () => {
    const began = Date.now();
    const channel = scriptedChannel({ name: 'mail', maxAge: '1d', sendTimeout: '20s', lease: '60s' });
    const send = gate();
    channel.on('gated', async () => {
      await send.passed;
      return succeeded();
    });
    await startWith(channel);
    const head = await enqueueOne(app, channel, { script: 'gated' }, { orderingKey: 'k' });
    const next = await enqueueOne(app, channel, {}, { orderingKey: 'k' });
    app.workers.wake();
    await until('it is in flight', () => channel.inFlight().length === 1);
    const { lease_expires_at: lease } = await rowOf(database, head);

    expect(await app.operations.cancel(head, { actor })).toEqual({ was: 'pending', wasInFlight: true });
    expect(await rowOf(database, head)).toMatchObject({
      status: 'cancelled',
      claim_token: null,
      lease_expires_at: lease,
    });
    const { blockedBy } = await app.operations.show(next);
    expect(blockedBy).toMatchObject({ id: head, status: 'cancelled' });

    send.open();
    await until('the outcome is dropped', () => app.tally.of('mail').lease_lost === 1);
    // Once the due head of another key has arrived, the workers have checked every key and skipped this one.
    const probe = await enqueueOne(app, channel, {}, { orderingKey: 'z' });
    app.workers.wake();
    await until('the probe has arrived', async () => (await rowOf(database, probe)).status === 'succeeded');
    expect(await rowOf(database, next)).toMatchObject({ status: 'pending', attempts: 0 });

    await make(head, 'lease_expires_at = clock_timestamp()');
    app.workers.wake();
    await until('the next has arrived', async () => (await rowOf(database, next)).status === 'succeeded');
    expect(await rowOf(database, head)).toMatchObject({ status: 'cancelled', attempts: 1, lease_expires_at: null });
    expect(await attemptsOf(database, head)).toEqual([{ number: 1, outcome: 'cancelled', error: 'cancelled' }]);
    const { attemptRows } = await app.operations.show(head);
    const lasted = attemptRows[0]!.endedAt.getTime() - attemptRows[0]!.startedAt.getTime();
    expect(lasted).toBeGreaterThanOrEqual(0);
    expect(lasted).toBeLessThanOrEqual(Date.now() - began);
  });

  it('stores the real start of an attempt whose lease was renewed, also after a crash', async () => {
    const channel = scriptedChannel({ name: 'mail', maxAge: '1d', sendTimeout: '20s', lease: '60s' });
    const send = gate();
    channel.on('gated', () => send.passed.then(() => succeeded()));
    await startWith(channel);
    const ids = [
      await enqueueOne(app, channel, { script: 'gated' }),
      await enqueueOne(app, channel, { script: 'gated' }),
    ];
    app.workers.wake();
    await until('both are in flight', () => channel.inFlight().length === 2);
    const [running, crashed] = await Promise.all(ids.map((id) => app.operations.show(id)));

    await make(running!.id, "lease_expires_at = lease_expires_at + interval '30 s'");
    await app.operations.cancel(running!.id, { actor });
    await make(crashed!.id, 'lease_expires_at = clock_timestamp()');
    app.workers.wake();
    await until('a claim has taken over', async () => (await rowOf(database, crashed!.id)).attempts === 2);
    send.open();

    expect(await Promise.all(ids.map(async (id) => (await app.operations.show(id)).attemptRows[0]))).toMatchObject([
      { outcome: 'cancelled', startedAt: running!.startedAt },
      { outcome: 'crashed', startedAt: crashed!.startedAt },
    ]);
  });

  it('makes a retry wait for the lease of the cancelled attempt', async () => {
    const channel = scriptedChannel({ name: 'mail', maxAge: '1d', sendTimeout: '20s', lease: '60s' });
    const send = gate();
    channel.on('gated', async (_, { number }) => {
      if (number === 1) await send.passed;
      return succeeded();
    });
    await startWith(channel);
    const id = await enqueueOne(app, channel, { script: 'gated' });
    app.workers.wake();
    await until('it is in flight', () => channel.inFlight().length === 1);
    const { lease_expires_at: lease } = await rowOf(database, id);
    await app.operations.cancel(id, { actor });
    expect(await app.operations.retry(id, { actor })).toEqual({ dueAt: lease, restartedBehind: 0 });
    send.open();
    await until('the outcome is dropped', () => app.tally.of('mail').lease_lost === 1);
    expect(channel.calls).toHaveLength(1);

    await make(id, 'due_at = clock_timestamp(), lease_expires_at = clock_timestamp()');
    app.workers.wake();
    await until('it has arrived', async () => (await rowOf(database, id)).status === 'succeeded');
    // Attempts and rows match: the first was cancelled, and the second succeeded and needs no row.
    expect(await rowOf(database, id)).toMatchObject({ attempts: 2 });
    expect(await attemptsOf(database, id)).toEqual([{ number: 1, outcome: 'cancelled', error: 'cancelled' }]);
  });

  it('records an attempt with an expired lease as crashed, and keeps no lease', async () => {
    const [head, next] = await enqueue(app, mail, [{}, {}], { orderingKey: 'k' });
    await make(
      head!,
      "claim_token = gen_random_uuid(), attempts = 1, lease_expires_at = clock_timestamp() - interval '1 s', due_at = clock_timestamp()",
    );
    await app.operations.cancel(head!, { actor });
    expect(await rowOf(database, head!)).toMatchObject({ claim_token: null, lease_expires_at: null });
    expect(await attemptsOf(database, head!)).toEqual([{ number: 1, outcome: 'crashed', error: 'crashed' }]);
    expect((await app.operations.show(next!)).blockedBy).toBeNull();
  });
});

describe('show', () => {
  it('returns all details, and what a pending delivery waits for', async () => {
    const channel = scriptedChannel({ name: 'mail', maxAge: '1d', retry: { first: '1h', max: '1h' } });
    channel.on('busy', () => retry(503));
    await startWith(channel);
    const [head, middle, last] = await enqueue(app, channel, [{ script: 'busy' }, {}, {}], {
      orderingKey: 'k',
      destination: 'ada',
      recipient: { accountId: 7 },
    });
    app.workers.wake();
    await until('it backs off', async () => (await rowOf(database, head!)).last_error === '503');

    const shown = await app.operations.show(head!);
    expect(shown).toMatchObject({
      id: head,
      channel: 'mail',
      destination: 'ada',
      orderingKey: 'k',
      status: 'pending',
      inFlight: false,
      attempts: 1,
      lastError: '503',
      payload: { script: 'busy' },
      recipient: { accountId: 7 },
      event: { type: 'delivery_enqueued', payload: { channel: 'mail' }, actor: null },
      operations: [],
      blockedBy: null,
    });
    expect(shown.event!.id).toBe(shown.eventId);
    expect(shown.event!.occurredAt).toBeInstanceOf(Date);
    expect(shown.attemptRows).toEqual([
      { number: 1, outcome: 'retried', error: '503', startedAt: expect.any(Date), endedAt: expect.any(Date) },
    ]);
    // All of them are blocked by the head, not by their direct predecessor.
    expect((await app.operations.show(middle!)).blockedBy).toMatchObject({ id: head, lastError: '503', attempts: 1 });
    expect((await app.operations.show(last!)).blockedBy).toEqual({
      id: head,
      status: 'pending',
      inFlight: false,
      attempts: 1,
      lastError: '503',
      dueAt: shown.dueAt,
    });

    await app.operations.cancel(head!, { actor });
    await until('the last has arrived', async () => (await rowOf(database, last!)).status === 'succeeded');
    expect(await app.operations.show(head!)).toMatchObject({
      status: 'cancelled',
      operations: [{ type: 'delivery_cancelled', actor }],
      blockedBy: null,
    });
    expect((await app.operations.show(last!)).blockedBy).toBeNull();
  });

  it('rejects an unknown id', async () => {
    const unknown = randomUUID();
    for (const id of [unknown, 'not a uuid', "'; DROP TABLE x; --"]) {
      for (const work of [
        () => app.operations.show(id),
        () => app.operations.retry(id, { actor }),
        () => app.operations.cancel(id, { actor }),
      ]) {
        const refused = work();
        await expect(refused).rejects.toThrow(DeliveryNotFoundError);
        await expect(refused).rejects.toMatchObject({ code: 'DELIVERIES_NOT_FOUND', abandoned: false });
      }
    }
  });
});

describe('list', () => {
  it('filters by every condition, newest first, and pages without gaps or duplicates', async () => {
    const letters = await enqueue(app, mail, [{}, {}, {}], { orderingKey: 'k', destination: 'left' });
    const parcels = await enqueue(app, post, [{}, {}], { destination: 'right' });
    await make(letters[0]!, hasFailed);
    await make(parcels[0]!, "created_at = created_at - interval '2 days'");
    const ids = async (filter: DeliveryFilter): Promise<Set<string>> =>
      new Set((await app.operations.list(filter)).deliveries.map(({ id }) => id));

    expect(await ids({})).toEqual(new Set([...letters, ...parcels]));
    expect(await ids({ status: 'failed' })).toEqual(new Set([letters[0]]));
    expect(await ids({ status: 'cancelled' })).toEqual(new Set());
    expect(await ids({ channel: 'post' })).toEqual(new Set(parcels));
    expect(await ids({ channel: 'mail', orderingKey: 'k', status: 'pending' })).toEqual(new Set(letters.slice(1)));
    expect(await ids({ destination: 'right' })).toEqual(new Set(parcels));
    expect(await ids({ error: '410' })).toEqual(new Set([letters[0]]));
    expect(await ids({ olderThan: '1d' })).toEqual(new Set([parcels[0]]));
    expect(await ids({ newerThan: '1d' })).toEqual(new Set([...letters, parcels[1]]));
    expect(await ids({ olderThan: '1d', newerThan: '1d' })).toEqual(new Set());

    const [summary] = (await app.operations.list({ status: 'failed' })).deliveries;
    expect(summary).toMatchObject({ id: letters[0], orderingKey: 'k', attempts: 1, lastError: '410', inFlight: false });
    expect(summary).not.toHaveProperty('payload');

    // Many rows with the same timestamp: the id breaks ties, and pages connect without gaps.
    const many = await enqueue(
      app,
      mail,
      Array.from({ length: 25 }, () => ({})),
    );
    await database.query(
      "UPDATE deliveries.deliveries SET created_at = '2026-01-01 00:00:00.123456+00' WHERE id = ANY($1::uuid[])",
      [many],
    );
    const seen: string[] = [];
    let after: string | undefined;
    do {
      const page = await app.operations.list({ limit: 4, ...(after === undefined ? {} : { after }) });
      expect(page.deliveries.length).toBeLessThanOrEqual(4);
      seen.push(...page.deliveries.map(({ id }) => id));
      after = page.next;
    } while (after !== undefined);
    const all = await database.query<{ id: string }>(
      'SELECT id FROM deliveries.deliveries ORDER BY coalesce(settled_at, created_at) DESC, id DESC',
    );
    expect(seen).toEqual(all.map(({ id }) => id));
    expect((await app.operations.list({ limit: 30 })).next).toBeUndefined();
  });

  it('rejects an invalid filter, and names its field', async () => {
    const filters: [string, object][] = [
      ['status', { status: 'done' }],
      ['limit', { limit: 0 }],
      ['limit', { limit: 1_001 }],
      ['limit', { limit: 1.5 }],
      ['olderThan', { olderThan: 'yesterday' }],
      ['after', { after: 'page 2' }],
      ['after', { after: '1_2_3' }],
      ['after', { after: `-${'9'.repeat(18)}_ffffffff-ffff-ffff-ffff-ffffffffffff` }],
      ['channel', { channel: 7 }],
      ['destination', { destination: 'a\0b' }],
      ['sort', { sort: 'age' }],
    ];
    for (const [path, filter] of filters) {
      await expect(app.operations.list(filter as DeliveryFilter)).rejects.toMatchObject({
        code: 'DELIVERIES_INVALID_REQUEST',
        path,
      });
    }
  });
});

describe('purge', () => {
  const countOf = async (): Promise<number> =>
    (await database.query<{ n: number }>('SELECT count(*)::integer AS n FROM deliveries.deliveries'))[0]!.n;

  it('deletes a person’s deliveries of one channel in the caller’s transaction', async () => {
    const recipient = { accountId: 7, locale: 'de' };
    const [first, second] = await enqueue(app, mail, [{}, {}], { recipient });
    await make(second!, hasFailed);
    await database.query(
      "INSERT INTO deliveries.delivery_attempts VALUES ($1, 1, clock_timestamp(), clock_timestamp(), 'failed', '410')",
      [second],
    );
    await enqueue(app, mail, [{}], { recipient: { accountId: 77 } });
    await enqueue(app, mail, [{}]);
    await enqueue(app, post, [{}], { recipient });

    const boom = new Error('boom');
    const rolledBack = app.dataSource.transaction(async (tx) => {
      expect(await app.operations.purge(tx, mail.type, { recipient: { accountId: 7 } })).toBe(2);
      throw boom;
    });
    await expect(rolledBack).rejects.toBe(boom);
    expect(await countOf()).toBe(5);

    const erased = await app.dataSource.transaction((tx) =>
      app.operations.purge(tx, mail.type, { recipient: { accountId: 7 } }),
    );
    expect(erased).toBe(2);
    expect(await countOf()).toBe(3);
    expect(await attemptsOf(database, first!, second!)).toEqual([]);
    expect(
      await app.dataSource.transaction((tx) => app.operations.purge(tx, mail.type, { recipient: { accountId: 7 } })),
    ).toBe(0);
  });

  it('is refused for ordered deliveries, outside a transaction, and without a specific recipient', async () => {
    await enqueue(app, mail, [{}], { recipient: { accountId: 7 } });
    await enqueue(app, mail, [{}], { recipient: { accountId: 7 }, orderingKey: 'k' });
    const purge = (recipient: unknown): Promise<number> =>
      app.dataSource.transaction(async (tx) => {
        await expect(app.operations.purge(tx, mail.type, { recipient })).rejects.toMatchObject({
          code: expect.stringMatching(/^DELIVERIES_(ORDERED_PURGE|INVALID_REQUEST)$/) as string,
        });
        // The transaction is still usable after the error.
        await tx.query('SELECT 1');
        return app.operations.purge(tx, mail.type, { recipient });
      });
    await expect(purge({ accountId: 7 })).rejects.toThrow(OrderedPurgeError);
    await expect(purge({ accountId: 7 })).rejects.toMatchObject({ ordered: 1 });
    for (const everybody of [
      {},
      [],
      undefined,
      { accountId: undefined },
      { account: {} },
      { ids: [] },
      { at: new Date() },
      { n: Number.NaN },
      'a\0b',
    ]) {
      await expect(purge(everybody)).rejects.toThrow(InvalidRequestError);
    }
    const outside = app.operations.purge(app.dataSource.manager, mail.type, { recipient: { accountId: 7 } });
    await expect(outside).rejects.toThrow(TransactionRequiredError);
    expect(await countOf()).toBe(2);
  });

  it('blocks neither settling, claims nor clean-up while its transaction is open, and drops attempts in flight', async () => {
    // With one worker, no other claim can be in progress that could take the deliveries to purge.
    const channel = scriptedChannel({ name: 'mail', maxAge: '1d', workers: 1, sendTimeout: '20s', lease: '60s' });
    const send = gate();
    channel.on('gated', async () => {
      await send.passed;
      return succeeded();
    });
    await startWith(channel);
    const recipient = { accountId: 7 };
    const inFlight = await enqueueOne(app, channel, { script: 'gated' }, { recipient });
    app.workers.wake();
    await until('it is in flight', () => channel.inFlight().length === 1);
    const [old, waiting] = await enqueue(app, channel, [{}, {}], { recipient });
    await make(old!, "status = 'succeeded', settled_at = clock_timestamp() - interval '8 days'");

    await app.dataSource.transaction(async (tx) => {
      expect(await app.operations.purge(tx, channel.type, { recipient })).toBe(3);
      const other = await app.recorder.outside(() => enqueueOne(app, channel, {}));
      send.open();
      app.workers.wake();
      await until('another delivery has arrived', async () => (await rowOf(database, other)).status === 'succeeded');
      expect(await app.cleaner.runOnce()).toMatchObject({ deleted: { succeeded: 0 }, complete: true });
    });
    await until('the outcome is dropped', () => app.tally.of('mail').lease_lost === 1);
    expect(channel.calls.some(({ id }) => id === waiting)).toBe(false);
    await expect(app.operations.show(inFlight)).rejects.toThrow(DeliveryNotFoundError);
  });
});

it('includes the state in its errors', () => {
  const error = new DeliveryStateError('x', 'retry', 'pending', true, 'Wait.');
  expect(error.message).toBe('Delivery x is pending and being sent: no retry. Wait.');
});
