import { ScheduleModule } from '@nestjs/schedule';
import { getDataSourceToken } from '@nestjs/typeorm';
import {
  cancelled,
  DeliveriesModule,
  deliveriesToken,
  DeliveryChannel,
  DeliveryCleaner,
  DeliveryWorkers,
  InvalidRequestError,
  retry,
  skipped,
  succeeded,
  failed,
  UnknownChannelError,
  type Attempt,
  type ChannelHandler,
  type Delivery,
  type DeliveryDraft,
  type DeliveryEvent,
  type Outcome,
} from 'nest-deliveries';
import {
  DeliveriesTester,
  DeliveriesTestingModule,
  EndlessDrainError,
  NotReceivedError,
  NotSettledError,
  startReceiver,
} from 'nest-deliveries/testing';
import { Client } from 'pg';
import { hostDatabase, startApp } from '../support/deliveries-app';
import { useApp } from '../support/fixture';
import { createTestDatabase } from '../support/test-database';
import { until } from '../support/until';
import { startTestedApp, type TestedApp } from './letters';

interface Note {
  readonly name: string;
  /** Outcomes of the attempts, in order; then success. */
  readonly answers?: readonly Outcome[];
}

interface Person {
  readonly personId: number;
}

const sends: string[] = [];

@DeliveryChannel({ name: 'note', maxAge: '7d' })
class NoteChannel implements ChannelHandler<Note, Person> {
  deliveries({ type, payload }: DeliveryEvent) {
    return type === 'note_written' ? [{ destination: 'a person', payload: payload as Note }] : [];
  }
  async send({ payload }: Delivery<Note, Person>, { number }: Attempt): Promise<Outcome> {
    sends.push(`${payload.name} ${number}`);
    return payload.answers?.[number - 1] ?? succeeded();
  }
}

@DeliveryChannel({ name: 'other', maxAge: '1d' })
class OtherChannel implements ChannelHandler<Note> {
  deliveries(): [] {
    return [];
  }
  async send(): Promise<Outcome> {
    return succeeded();
  }
}

let app: TestedApp;

const { database, keep, rows } = useApp({ database: 'shared', tearDown: () => app.module.close() });

beforeAll(async () => {
  app = await startTestedApp(database.url, [NoteChannel, OtherChannel], DeliveriesTestingModule, {
    pollInterval: 50,
  });
});

afterEach(async () => {
  sends.length = 0;
  await database.query('DELETE FROM deliveries.deliveries');
  await database.truncate('deliveries.delivery_pauses, deliveries.delivery_lanes');
});

type NoteDraft = DeliveryDraft<Note, Person>;
const note = (name: string, answers: Outcome[] = [], more: Partial<NoteDraft> = {}): NoteDraft => ({
  destination: 'a person',
  payload: { name, answers },
  ...more,
});
const enqueue = (...drafts: NoteDraft[]) =>
  app.tester.recorder.transaction((tx) => app.tester.recorder.enqueue(tx, NoteChannel, drafts));
const outcomes = (played: { delivery: Delivery; outcome: string; error?: string }[]): string[] =>
  played.map(
    ({ delivery, outcome, error }) => `${(delivery.payload as Note).name} ${outcome}${error ? ` ${error}` : ''}`,
  );

describe('manual mode', () => {
  it('starts no workers, and sends only in drain()', async () => {
    expect(app.module.get(DeliveryWorkers).pulses()).toEqual([]);
    await enqueue(note('one'), note('two'));
    expect((await app.tester.recorded(NoteChannel)).map(({ status, attempts }) => [status, attempts])).toEqual([
      ['pending', 0],
      ['pending', 0],
    ]);
    expect(await app.tester.drain({ channel: OtherChannel })).toEqual([]);
    expect(outcomes(await app.tester.drain())).toEqual(['one succeeded', 'two succeeded']);
    expect(await app.tester.drain()).toEqual([]);
    expect(sends).toEqual(['one 1', 'two 1']);
  });

  it('returns the outcome of each attempt', async () => {
    await enqueue(
      note('retried', [retry(503)]),
      note('failed', [failed('bad_address')]),
      note('skipped', [skipped('gone')]),
      note('cancelled', [cancelled('withdrawn')]),
    );
    expect(outcomes(await app.tester.drain()).toSorted()).toEqual([
      'cancelled cancelled withdrawn',
      'failed failed bad_address',
      'retried retried 503',
      'skipped skipped gone',
    ]);
  });

  it('simulates time: sends what becomes due within it', async () => {
    const [hour, began] = [3_600_000, Date.now()];
    await enqueue(
      note('soon', [], { notBefore: new Date(Date.now() + hour / 2) }),
      note('later', [], { notBefore: new Date(Date.now() + 2 * hour) }),
    );
    expect(await app.tester.drain()).toEqual([]);
    expect(outcomes(await app.tester.drain({ until: '1h' }))).toEqual(['soon succeeded']);
    const [later] = await app.tester.recorded(NoteChannel, { payload: { name: 'later' } });
    // The clock has advanced by the full hour, even though nothing was due at its end.
    expect(Math.abs(later!.dueAt.getTime() - began - hour)).toBeLessThanOrEqual(Date.now() - began);
  });

  it('plays retries to their end, and keeps the order of keys', async () => {
    await enqueue(
      note('first', [retry(503), retry(503)], { orderingKey: 'k' }),
      note('second', [], { orderingKey: 'k' }),
      note('free', [retry('ECONNRESET')]),
    );
    expect(outcomes(await app.tester.drain())).toEqual(['free retried ECONNRESET', 'first retried 503']);
    const played = outcomes(await app.tester.drain({ until: 'settled' }));
    expect(played.filter((each) => !each.startsWith('free'))).toEqual([
      'first retried 503',
      'first succeeded',
      'second succeeded',
    ]);
    expect(played).toContain('free succeeded');
  });

  it('plays a delivery that becomes due just after the drain has found nothing to send', async () => {
    await enqueue(note('late', [], { notBefore: new Date(Date.now() + 3_600_000) }));
    const { clock } = app.tester;
    const untilNext = clock.untilNext.bind(clock);
    jest.spyOn(clock, 'untilNext').mockImplementationOnce(() => clock.advance('2h').then(untilNext));
    expect(outcomes(await app.tester.drain({ until: 'settled' }))).toEqual(['late succeeded']);
  });

  it('plays such a delivery before it moves the clock to a later one', async () => {
    const inHours = (hours: number) => ({ notBefore: new Date(Date.now() + hours * 3_600_000) });
    await enqueue(note('late', [], inHours(1)), note('after its maxAge', [], inHours(10 * 24)));
    const { clock } = app.tester;
    const untilNext = clock.untilNext.bind(clock);
    jest.spyOn(clock, 'untilNext').mockImplementationOnce(() => clock.advance('2h').then(untilNext));
    expect(outcomes(await app.tester.drain({ until: 'settled' }))).toEqual([
      'late succeeded',
      'after its maxAge succeeded',
    ]);
  });

  it('holds a lane after a Retry-After, until a probe succeeds', async () => {
    await enqueue(note('asks', [retry(429, { retryAfter: 600_000 })], { lane: 'a' }));
    expect(outcomes(await app.tester.drain())).toEqual(['asks retried 429']);
    await enqueue(note('same lane', [], { lane: 'a' }), note('another', [], { lane: 'b' }));
    expect(outcomes(await app.tester.drain())).toEqual(['another succeeded']);
    expect(outcomes(await app.tester.drain({ until: '9m' }))).toEqual(['same lane succeeded']);
    expect(outcomes(await app.tester.drain({ until: '2m' }))).toEqual(['asks succeeded']);
  });

  it('stops endless retries with an error', async () => {
    const always = Array.from({ length: 20 }, () => retry(503));
    await enqueue(note('never', always));
    await expect(app.tester.drain({ until: 'settled', atMost: 5 })).rejects.toThrow(EndlessDrainError);
    expect(sends).toHaveLength(6);
  });

  it('stops after 5,000 attempts by default', async () => {
    const sendDue = jest.spyOn(app.module.get(DeliveryWorkers), 'sendDue').mockResolvedValue({} as never);
    await expect(app.tester.drain().finally(() => sendDue.mockRestore())).rejects.toThrow(/^5000 attempts/);
  });
});

describe('what was recorded', () => {
  it('can be found by a partial match or a function', async () => {
    const { recorder } = app.tester;
    await recorder.transaction((tx) =>
      recorder.record(tx, { type: 'note_written', payload: { name: 'ada', answers: [] }, actor: 'eve' }),
    );
    await enqueue(note('bob', [], { recipient: { personId: 7 }, lane: 'l', dedupeKey: 'd' }));
    const names = async (match?: Parameters<typeof app.tester.recorded<NoteChannel>>[1]): Promise<string[]> =>
      (await app.tester.recorded(NoteChannel, match)).map(({ payload }) => payload.name);
    expect(await names()).toEqual(['ada', 'bob']);
    expect(await names({ payload: { name: 'ada' } })).toEqual(['ada']);
    expect(await names({ payload: { answers: [] }, status: 'pending' })).toEqual(['ada', 'bob']);
    expect(await names({ recipient: { personId: 7 } })).toEqual(['bob']);
    expect(await names({ recipient: null })).toEqual(['ada']);
    expect(await names({ lane: 'l', dedupeKey: 'x' })).toEqual([]);
    expect(await names(({ payload }) => payload.name > 'b')).toEqual(['bob']);
    expect(await names({ lane: null, tenant: null })).toEqual(['ada']);
    await enqueue(note('eve', [retry(503)], { notBefore: new Date('2100-01-01') }));
    expect(await names({ dueAt: new Date('2100-01-01'), payload: { answers: [retry(503)] } })).toEqual(['eve']);
    expect(await names({ dueAt: new Date('2100-01-02') })).toEqual([]);
    expect(await names({ payload: { name: 'eve', answers: [] } })).toEqual([]);
    const [{ event } = { event: undefined }] = await app.tester.recorded(NoteChannel, { payload: { name: 'ada' } });
    expect(event).toMatchObject({ type: 'note_written', payload: { name: 'ada' }, actor: 'eve' });
    // Deliveries of open or rolled back transactions aren't returned.
    await expect(
      recorder.transaction(async (tx) => {
        await recorder.record(tx, { type: 'note_written', payload: { name: 'cas' } });
        throw new Error('no');
      }),
    ).rejects.toThrow('no');
    expect(await names()).toEqual(['ada', 'bob', 'eve']);
  });

  it('is found only for channels of the application', async () => {
    class NoChannel extends NoteChannel {}
    await expect(app.tester.recordedFor('note')).rejects.toThrow(UnknownChannelError);
    await expect(app.tester.recorded(NoChannel)).rejects.toThrow(UnknownChannelError);
    await expect(app.tester.drain({ channel: NoChannel })).rejects.toThrow(UnknownChannelError);
  });

  it('can be awaited, and the error says what is still pending', async () => {
    await enqueue(
      note('breaks', [failed(410)], { orderingKey: 'k' }),
      note('waiting note', [], { orderingKey: 'k' }),
      note('works', [retry(500)]),
    );
    const refused = await app.tester.settled().catch((error: unknown) => error);
    expect(refused).toBeInstanceOf(NotSettledError);
    const [waiting] = await app.tester.recorded(NoteChannel, { payload: { name: 'waiting note' } });
    expect((refused as NotSettledError).pending).toEqual([expect.stringContaining(waiting!.id)]);
    expect((refused as Error).message).not.toContain('waiting note');
    const [broken] = await app.tester.recorded(NoteChannel, { status: 'failed' });
    await app.tester.operations.cancel(broken!.id, { actor: 'test' });
    expect((await app.tester.settled()).map(({ status, error }) => [status, error])).toEqual([
      // Deliveries with a key were recorded last, just before the commit.
      ['succeeded', null],
      ['cancelled', '410'],
      ['succeeded', null],
    ]);
  });
});

describe('the clock', () => {
  it('makes a delivery exceed its maxAge', async () => {
    await enqueue(note('old'));
    await app.tester.clock.advance('8d');
    expect(outcomes(await app.tester.drain())).toEqual(['old failed expired']);
    expect(sends).toEqual([]);
  });

  it('ends the lease of a worker that has disappeared', async () => {
    await enqueue(note('held'));
    await database.query(
      `UPDATE deliveries.deliveries SET claim_token = gen_random_uuid(), attempts = 1,
              due_at = clock_timestamp() + interval '60 s', lease_expires_at = clock_timestamp() + interval '60 s'`,
    );
    await app.tester.clock.advance('30s');
    expect(await app.tester.drain()).toEqual([]);
    await app.tester.clock.advance('31s');
    expect(outcomes(await app.tester.drain())).toEqual(['held succeeded']);
    expect(sends).toEqual(['held 2']);
  });

  it('moves counts of consecutive minutes', async () => {
    await database.query(
      `INSERT INTO deliveries.delivery_counts (channel, lane, at)
       SELECT 'notes', '', date_trunc('minute', now()) - n * interval '1 minute' FROM generate_series(0, 2) n`,
    );
    await app.tester.clock.advance('1m');
    const [row] = await database.query<{ minutes: number }>(
      `SELECT extract(epoch FROM date_trunc('minute', now()) - min(at))::float8 / 60 AS minutes FROM deliveries.delivery_counts`,
    );
    expect(row!.minutes).toBeGreaterThanOrEqual(3);
  });

  it('moves an attempt to the time that the one before it had', async () => {
    await database.query(
      `INSERT INTO deliveries.webhook_attempts (endpoint_id, message_id, started_at)
       SELECT id, id, timestamptz '2026-01-01Z' - n * interval '1 s'
         FROM (SELECT gen_random_uuid() AS id) one, generate_series(0, 1) n`,
    );
    await app.tester.clock.advance('1s');
    expect(await database.query('SELECT started_at FROM deliveries.webhook_attempts ORDER BY 1')).toEqual([
      { started_at: new Date('2025-12-31T23:59:58Z') },
      { started_at: new Date('2025-12-31T23:59:59Z') },
    ]);
  });

  it('moves all times in all tables of the queue', async () => {
    await enqueue(note('done'));
    await app.tester.drain();
    await app.tester.clock.advance('8d');
    expect(await app.module.get(DeliveryCleaner).runOnce()).toMatchObject({ deleted: { succeeded: 1 }, events: 0 });
    await app.tester.clock.advance('31d');
    expect((await app.module.get(DeliveryCleaner).runOnce()).events).toBeGreaterThan(0);
  });

  it('moves once, without a deadlock, if a write takes its locks in the opposite order', async () => {
    await enqueue(note('locked'));
    const recordedAt = async () =>
      (await database.query<{ at: Date }>('SELECT created_at AS at FROM deliveries.deliveries'))[0]!.at.getTime();
    const before = await recordedAt();
    const writer = new Client(database.url);
    await writer.connect();
    try {
      await writer.query('BEGIN; LOCK deliveries.delivery_receivers');
      const advanced = app.tester.clock.advance('1h');
      const waits = `SELECT FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'`;
      await until('the clock waits', async () => (await database.query(waits)).length);
      await Promise.all([advanced, writer.query('SELECT FROM deliveries.deliveries FOR UPDATE; COMMIT')]);
    } finally {
      await writer.end();
    }
    expect(before - (await recordedAt())).toBe(3_600_000);
  });

  it.each([0, -1, '1 month', Number.NaN])('refuses to advance by %p', async (by) => {
    await expect(app.tester.clock.advance(by as number)).rejects.toThrow(InvalidRequestError);
  });
});

describe('with workers', () => {
  it('waits for them, up to the given time', async () => {
    const running = await startTestedApp(database.url, [NoteChannel], DeliveriesTestingModule.withWorkers(), {
      pollInterval: 50,
    });
    try {
      expect(running.module.get(DeliveryWorkers).pulses()).toHaveLength(1);
      await enqueue(note('by workers'));
      expect(await running.tester.settled()).toMatchObject([{ status: 'succeeded', attempts: 1 }]);
      await enqueue(note('again', [retry(503, { retryAfter: 1_800_000 })]));
      await until('the attempt is stored', async () => (await rows(`last_error = '503'`)).length);
      const refused = running.tester.settled({ within: 200 });
      await expect(refused).rejects.toThrow(/1 still pending.*1 attempts, 503/s);
      await running.tester.clock.advance('1h');
      expect(await running.tester.settled()).toHaveLength(2);
    } finally {
      await running.module.close();
    }
  });
});

@DeliveryChannel({ name: 'bill', maxAge: '1d', module: 'billing' })
class BillChannel extends NoteChannel {}

it('tests one of two modules, and leaves the other to its workers', async () => {
  const second = await createTestDatabase();
  const module = await startApp({
    imports: [
      hostDatabase(database.url),
      hostDatabase(second.url, { name: 'billing' }),
      ScheduleModule.forRoot(),
      DeliveriesModule.forRoot({ metrics: false }),
      DeliveriesModule.forRoot({ metrics: false, name: 'billing', dataSource: getDataSourceToken('billing') }),
      DeliveriesTestingModule.forModule('billing'),
    ],
    providers: [NoteChannel, BillChannel],
  });
  const billing = module.get<DeliveriesTester>(deliveriesToken(DeliveriesTester, 'billing'));
  expect(module.get<DeliveryWorkers>(deliveriesToken(DeliveryWorkers)).pulses()).toHaveLength(1);
  expect(module.get<DeliveryWorkers>(deliveriesToken(DeliveryWorkers, 'billing')).pulses()).toEqual([]);
  await billing.recorder.transaction((tx) => billing.recorder.enqueue(tx, BillChannel, note('bill')));
  expect(outcomes(await billing.drain())).toEqual(['bill succeeded']);
  expect(await billing.recorded(BillChannel, { status: 'succeeded' })).toHaveLength(1);
  await module.close();
  await second.drop();
});

describe('a receiver', () => {
  it('answers 204, and waits five seconds for requests by default', async () => {
    const receiver = keep(await startReceiver());
    expect([(await fetch(receiver.url)).status, (await fetch(receiver.url)).status]).toEqual([204, 204]);
    expect(await receiver.received(1)).toHaveLength(1);
    const now = jest.spyOn(performance, 'now').mockReturnValueOnce(0).mockReturnValue(Infinity);
    await expect(receiver.received(3).finally(() => now.mockRestore())).rejects.toThrow('within 5000 ms');
  });

  it('returns the given responses, and records the requests', async () => {
    const receiver = await startReceiver({ answer: 202 });
    try {
      const post = (body: string, signal?: AbortSignal) =>
        fetch(`${receiver.url}/in?x=1`, { method: 'POST', body, ...(signal ? { signal } : {}) });
      receiver.answer({ status: 429, headers: { 'retry-after': '3' }, body: 'slow' }, 'cut', ({ text }) =>
        text === 'c' ? 418 : 500,
      );
      const first = await post('{"a":1}');
      expect([first.status, first.headers.get('retry-after'), await first.text()]).toEqual([429, '3', 'slow']);
      await expect(post('b')).rejects.toThrow('fetch failed');
      expect((await post('c')).status).toBe(418);
      expect((await post('d')).status).toBe(202);
      receiver.always('hang');
      const abort = new AbortController();
      const hanging = post('e', abort.signal);
      const requests = await receiver.received(5);
      abort.abort();
      await expect(hanging).rejects.toThrow('aborted');
      expect(requests.map(({ text }) => text)).toEqual(['{"a":1}', 'b', 'c', 'd', 'e']);
      expect(requests[0]).toMatchObject({ method: 'POST', path: '/in?x=1' });
      expect(requests[0]!.json()).toEqual({ a: 1 });
      await expect(receiver.received(6, 50)).rejects.toThrow(NotReceivedError);
    } finally {
      await receiver.close();
    }
    await expect(fetch(receiver.url)).rejects.toThrow('fetch failed');
  });
});
