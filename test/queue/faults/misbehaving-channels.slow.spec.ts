import { QueueCounter } from '../../../libs/monitoring/src';
import { changeAll } from '../../support/change-all';
import { Logger } from '@nestjs/common';
import {
  DedupeConflictError,
  DeliveriesHealthIndicator,
  draftsFrom,
  failed,
  InvalidDraftError,
  type Outcome,
  retry,
  succeeded,
} from 'nest-deliveries';
import { types } from 'pg';
import * as fc from 'fast-check';
import { jsonText } from '../../../libs/queue/src/recording/record/check-draft';
import type { DeliveriesApp } from '../../support/deliveries-app';
import { useApp } from '../../support/fixture';
import { captureLog } from '../../support/captured-log';
import { enqueue, enqueueOne } from '../../support/channels/enqueue';
import { gate, until } from '../../support/until';
import { emptyQueue } from '../support/empty-queue';
import { hostileErrors, hostileOutcomes } from './support/hostile-values';
import { attemptsOf, rowsOf } from '../../support/database/rows';
import { scriptedChannel, type ScriptedChannel } from '../../support/channels/scripted-channel';

const fixture = useApp({ database: 'shared' });
const { database } = fixture;
let app: DeliveriesApp;

beforeEach(() => emptyQueue(database));

/** Checks that the channel still works: sends one more delivery successfully. */
async function sendsOn(channel: ScriptedChannel): Promise<void> {
  const ids = await enqueue(app, channel, [{}]);
  await until('another one succeeds', async () => (await rowsOf(database, ids))[0]!.status === 'succeeded');
}

const kindPattern = /^[A-Za-z0-9][A-Za-z0-9_.:-]{0,63}$/;

describe('deliveries end with an error code if the channel', () => {
  const channels = {
    throwing: scriptedChannel({ name: 'throwing', maxAge: '1d', maxAttempts: 2 }),
    late: scriptedChannel({ name: 'late', maxAge: '1d', maxAttempts: 1, sendTimeout: 50 }),
    returning: scriptedChannel({ name: 'returning', maxAge: '1d', maxAttempts: 1 }),
    hooked: scriptedChannel({ name: 'hooked', maxAge: '1d' }, ({ payload }) => {
      throw hostileErrors[payload.script!]!();
    }),
    logging: scriptedChannel({ name: 'logging', maxAge: '1d', maxAttempts: 2 }, () => {
      const broken = (): never => {
        throw new Error('The disk is full');
      };
      Logger.overrideLogger({ log: broken, warn: broken, error: broken });
      throw new Error('hostile');
    }),
    changing: scriptedChannel({ name: 'changing', maxAge: '1d', maxAttempts: 1 }),
  };
  const channelTypes = Object.values(channels).map(({ type }) => type);
  const shared = fixture.share(() => fixture.start(channelTypes, { retry: { first: 10, max: 10 } }));

  /** Sends one delivery per script and waits until all have ended. */
  async function sendEach(channel: ScriptedChannel, scripts: readonly string[]): Promise<string[]> {
    app = shared();
    captureLog();
    const ids = await enqueue(
      app,
      channel,
      scripts.map((script) => ({ script })),
    );
    await until('all have ended', async () =>
      (await rowsOf(database, ids)).every(({ status }) => status !== 'pending'),
    );
    return ids;
  }

  test('throws', async () => {
    const channel = channels.throwing;
    const scripts = Object.keys(hostileErrors);
    for (const script of scripts) {
      channel.on(script, () => {
        throw hostileErrors[script]!();
      });
    }
    const ids = await sendEach(channel, scripts);
    for (const [index, row] of (await rowsOf(database, ids)).entries()) {
      expect([scripts[index], row]).toEqual([
        scripts[index],
        expect.objectContaining({ status: 'failed', attempts: 2 }),
      ]);
      expect(row.last_error).toMatch(kindPattern);
    }
  });

  test('throws after its timeout', async () => {
    const channel = channels.late;
    const scripts = Object.keys(hostileErrors);
    let thrown = 0;
    for (const script of scripts) {
      channel.on(
        script,
        () =>
          new Promise((_, reject) => {
            setTimeout(() => {
              thrown += 1;
              reject(hostileErrors[script]!());
            }, 1_300);
          }),
      );
    }
    const ids = await sendEach(channel, scripts);
    expect(await attemptsOf(database, ...ids)).toEqual(
      ids.map(() => ({ number: 1, outcome: 'failed', error: 'timeout' })),
    );
    await until('all have thrown', () => thrown === scripts.length);
  });

  test('returns something other than an outcome', async () => {
    const channel = channels.returning;
    const scripts = Object.keys(hostileOutcomes);
    for (const script of scripts) channel.on(script, () => hostileOutcomes[script]!() as Outcome);
    const ids = await sendEach(channel, scripts);
    for (const [index, row] of (await rowsOf(database, ids)).entries()) {
      expect([scripts[index], row.status]).toEqual([scripts[index], 'failed']);
      expect(row.last_error).toMatch(kindPattern);
    }
  });

  test('throws in onFailed', async () => {
    const channel = channels.hooked;
    const scripts = Object.keys(hostileErrors);
    for (const script of scripts) channel.on(script, () => failed(410));
    const ids = await sendEach(channel, scripts);
    expect(await rowsOf(database, ids)).toEqual(
      ids.map((id) => expect.objectContaining({ id, status: 'failed', last_error: '410' }) as unknown),
    );
  });

  test('uses a logger that throws', async () => {
    const channel = channels.logging;
    channel.on('fails', () => failed(410));
    fixture.onCleanup(() => captureLog());
    const ids = await sendEach(channel, ['fails', 'fails']);
    expect((await rowsOf(database, ids)).map(({ last_error }) => last_error)).toEqual(['410', '410']);
    await sendsOn(channel);
  });

  test('changes the delivery that it was passed', async () => {
    const channel = channels.changing;
    channel.on('vandal', (delivery) => {
      for (const key of Object.keys(delivery)) Reflect.set(delivery, key, null);
      return failed(410);
    });
    const ids = await sendEach(channel, ['vandal']);
    expect(await rowsOf(database, ids)).toMatchObject([{ status: 'failed', last_error: '410' }]);
  });
});

describe('a row inserted with SQL', () => {
  const times = ['created_at', 'waiting_since', 'due_at', 'deadline', 'retried_at', 'settled_at', 'lease_expires_at'];
  const impossible = times.flatMap((column) =>
    ['infinity', '-infinity', '1969-12-31 23:59+00', '10000-01-01 00:00+00'].map((time) => [
      column,
      `timestamptz '${time}'`,
    ]),
  );

  const insert = (columns: Readonly<Record<string, string>>): Promise<{ id: string }[]> => {
    const row = {
      id: 'gen_random_uuid()',
      event_id: 'gen_random_uuid()',
      channel: `'mail'`,
      destination: `'by hand'`,
      payload: `'{}'`,
      due_at: 'now()',
      created_at: 'now()',
      ...columns,
    };
    return database.query(
      `INSERT INTO deliveries.deliveries (${Object.keys(row).join(', ')}) VALUES (${Object.values(row).join(', ')}) RETURNING id`,
    );
  };

  test('is rejected if workers or pages could not handle its values', async () => {
    const refused = [
      ...impossible,
      ...['attempts', 'attempts_at_retry', 'crashes'].flatMap((column) => [
        [column, '-1'],
        [column, '2147483647'],
      ]),
      ['payload', `to_jsonb(repeat('x', 600000))`],
      // Eight bytes each in the table, and 131 KB when read.
      ['payload', `'[1e131071, 1e131071, 1e131071, 1e131071]'`],
      ['payload', `(repeat('[', 202) || repeat(']', 202))::jsonb`],
      ['recipient', `to_jsonb(repeat('x', 5000))`],
      ['destination', `repeat('x', 501)`],
      ['channel', `''`],
      ['lane', `repeat('x', 256)`],
    ];
    for (const [column, value] of refused) {
      await expect(insert({ [column!]: value! })).rejects.toMatchObject({ code: '23514' });
    }
    await expect(insert({ ordering_key: `''`, ordinal: '1' })).rejects.toMatchObject({ code: '23514' });
    await insert({});
  });

  test('cannot be given an impossible state through any single column', async () => {
    const claimed = { claim_token: 'gen_random_uuid()', lease_expires_at: 'now()' };
    const ended = { status: `'failed'`, lease_expires_at: 'now()' };
    const changes: (readonly [row: Record<string, string>, change: string])[] = [
      ...impossible.map(([column, value]) => [{}, `${column} = ${value}`] as const),
      ...['attempts', 'attempts_at_retry', 'crashes'].map((column) => [{}, `${column} = -1`] as const),
      [{}, 'attempts_at_retry = 1'],
      [{}, `status = 'done'`],
      [{}, `last_error = 'a whole sentence'`],
      [{}, 'claim_token = gen_random_uuid()'],
      [claimed, 'lease_expires_at = NULL'],
      [claimed, `status = 'failed'`],
      [{ parked: 'true' }, `status = 'failed'`],
      [ended, 'parked = true'],
      [ended, 'claim_token = gen_random_uuid()'],
    ];
    for (const [row, change] of changes) {
      const [inserted] = await insert(row);
      const changed = database.query(`UPDATE deliveries.deliveries SET ${change} WHERE id = $1`, [inserted!.id]);
      await expect(changed).rejects.toMatchObject({ code: '23514' });
    }
  });

  test('can only be moved to a lane together with its tenant', async () => {
    await insert({});
    const move = (columns: string) => database.query(`UPDATE deliveries.deliveries SET ${columns}`);
    await expect(move(`lane = 'a'`)).rejects.toMatchObject({ code: '23514' });
    await move(`lane = 'a', tenant = 'a'`);
    await expect(move(`tenant = ''`)).rejects.toMatchObject({ code: '23514' });
    await move(`lane = '', tenant = ''`);
  });

  test('does not stop its channel with any accepted value', async () => {
    const channel = scriptedChannel({ name: 'mail', maxAge: '1d', maxAttempts: 2 });
    app = await fixture.start([channel.type]);
    const rows: Record<string, string>[] = [
      { attempts: '1000000000', attempts_at_retry: '1000000000', crashes: '1000000000' },
      { due_at: `timestamptz '1970-01-01 00:00+00'`, waiting_since: `timestamptz '9999-12-31 00:00+00'` },
      { deadline: `timestamptz '1970-01-01 00:00+00'` },
      { created_at: `timestamptz '9999-12-31 00:00+00'`, deadline: `timestamptz '9999-12-31 00:00+00'` },
      { payload: `'null'`, recipient: `'null'` },
      { ordering_key: `'k'`, ordinal: '-9223372036854775808' },
      { ordering_key: `'k'`, ordinal: '9223372036854775807' },
    ];
    const ids = (await Promise.all(rows.map(insert))).map(([row]) => row!.id);
    await until('all have ended', async () =>
      (await rowsOf(database, ids)).every(({ status }) => status !== 'pending'),
    );
    expect((await rowsOf(database, ids)).map(({ last_error }) => last_error)).toEqual([
      'crashed',
      null,
      'expired',
      null,
      // The channel reads a property of its payload.
      'TypeError',
      null,
      null,
    ]);
    const first = await app.operations.list({ limit: 1 });
    await expect(app.operations.list({ after: first.next! })).resolves.toMatchObject({ next: undefined });
    await sendsOn(channel);
  });

  test('does not stop its channel as a held lane with the maximum number of probes', async () => {
    const channel = scriptedChannel({ name: 'mail', maxAge: '1d' });
    app = await fixture.start([channel.type]);
    await database.query(
      `INSERT INTO deliveries.delivery_lanes (channel, lane, held_since, held_until, turn_at, probes)
       VALUES ('mail', 'a', now(), now() + interval '1 hour', now(), 2147483647)`,
    );
    await insert({ lane: `'a'` });
    await until('it is sent', () => channel.calls.length > 0);
    expect(channel.calls).toHaveLength(1);
  });

  test('blocks only its own key if it is earlier than a delivery in flight', async () => {
    const channel = scriptedChannel({ name: 'mail', maxAge: '1d', sendTimeout: '20s', lease: '60s' });
    const { passed, open } = gate();
    channel.on('waits', () => passed.then(succeeded));
    app = await fixture.start([channel.type]);
    const inFlight = await enqueueOne(app, channel, { script: 'waits' }, { orderingKey: 'a' });
    await until('it is being sent', () => channel.inFlight().length === 1);
    const [before] = await insert({ ordering_key: `'a'`, ordinal: '-1' });
    const beside = await enqueueOne(app, channel, {}, { orderingKey: 'b' });
    await until('the other key continues', async () => (await rowsOf(database, [beside]))[0]!.status === 'succeeded');
    expect((await rowsOf(database, [before!.id]))[0]!.attempts).toBe(0);
    open();
    await until('both have ended', async () =>
      (await rowsOf(database, [inFlight, before!.id])).every(({ status }) => status === 'succeeded'),
    );
  });
});

describe('the size limit of payloads', () => {
  test('counts the text that PostgreSQL writes, where 1e308 has 309 digits', async () => {
    const channel = scriptedChannel({ name: 'mail', maxAge: '1d' });
    app = await fixture.start([channel.type], { workers: 0 });
    const { recorder } = app;
    const enqueueNumbers = (count: number): Promise<unknown> =>
      recorder.transaction((tx) =>
        recorder.enqueue(tx, channel.type, { destination: 'test', payload: Array(count).fill(1e308) as never }),
      );
    await expect(enqueueNumbers(1_700)).rejects.toThrow(InvalidDraftError);
    await enqueueNumbers(1_600);
  });

  test('is exact for any JSON', async () => {
    const values = fc
      .sample(fc.jsonValue({ stringUnit: 'grapheme' }), 500)
      .concat([1e21, -1.5e300, 1e-7, -1.25e-7, 5e-324, 123456789012345680000])
      .filter((value) => !JSON.stringify(value).includes('\\u0000'));
    const rows = await database.query<{ size: number }>(
      'SELECT octet_length(v::jsonb::text) AS size FROM unnest($1::text[]) WITH ORDINALITY AS t (v, n) ORDER BY n',
      [values.map((value) => JSON.stringify(value))],
    );
    for (const [index, { size }] of rows.entries()) {
      const value = values[index];
      // The tables take twice the limit.
      const limit = Math.max(Buffer.byteLength(JSON.stringify(value)), Math.ceil(size / 2));
      expect(jsonText(value, 'payload', limit, 'Draft')).toBe(JSON.stringify(value));
      expect(() => jsonText(value, 'payload', limit - 1, 'Draft')).toThrow(InvalidDraftError);
    }
  });
});

describe('an application with its own type parsers for pg', () => {
  // The test reads the state of all channels, so it needs a database that the others haven't used.
  const { start } = useApp();
  const {
    BOOL,
    INT2,
    INT4,
    INT8,
    FLOAT4,
    FLOAT8,
    JSON: TEXT_JSON,
    JSONB,
    TIMESTAMP,
    TIMESTAMPTZ,
    UUID,
  } = types.builtins;
  const oids = [BOOL, INT2, INT4, INT8, FLOAT4, FLOAT8, TEXT_JSON, JSONB, TIMESTAMP, TIMESTAMPTZ, UUID];
  const originals = oids.map((oid) => types.getTypeParser(oid) as (text: string) => unknown);

  beforeEach(() => {
    for (const oid of oids) types.setTypeParser(oid, (text) => ({ text }));
  });

  const restore = (): void => oids.forEach((oid, index) => types.setTypeParser(oid, originals[index]!));

  afterEach(restore);

  test('records, sends, retries and operates like any other', async () => {
    const channel = scriptedChannel({ name: 'mail', maxAge: '1d' }, () => undefined);
    channel.on('retries', (_, { number }) => (number === 1 ? retry(503) : succeeded()));
    channel.on('fails', () => failed(410));
    app = await start([channel.type], { metrics: {} });
    const { dataSource, recorder, operations, module } = app;
    const deadline = new Date(Date.now() + 3_600_000);
    const record = (more: object): Promise<{ id: string; state: string }> =>
      dataSource.transaction((tx) =>
        recorder.enqueue(tx, channel.type, { destination: 'test', payload: {}, deadline, ...more }),
      );
    const ended = (id: string, status: string): Promise<unknown> =>
      until(`${id} is ${status}`, async () => (await operations.show(id)).status === status);

    const sent = [
      await record({ payload: { script: 'retries' } }),
      await record({ lane: 'a', payload: { script: 'retries' } }),
      await record({ orderingKey: 'a', payload: { script: 'retries' } }),
      await record({ orderingKey: 'a' }),
      await record({ dedupeKey: 'a' }),
    ];
    expect(await record({ dedupeKey: 'a' })).toEqual({ ...sent.at(-1), state: 'duplicate' });
    await expect(record({ dedupeKey: 'a', payload: { n: 1 } })).rejects.toThrow(DedupeConflictError);
    const many = draftsFrom(`SELECT 'test' AS destination, '{}'::jsonb AS payload FROM generate_series(1, 2)`);
    expect(await recorder.transaction((tx) => recorder.enqueue(tx, channel.type, many))).toBe(2);
    await recorder.transaction((tx) =>
      recorder.enqueue(tx, channel.type, { destination: 'test', payload: {}, orderingKey: 'deferred' }),
    );
    for (const { id } of sent) await ended(id, 'succeeded');
    expect(await operations.show(sent[0]!.id)).toMatchObject({ attempts: 2, deadline, payload: { script: 'retries' } });

    const { id } = await record({ payload: { script: 'fails' } });
    await ended(id, 'failed');
    expect((await operations.retry(id, { actor: 'test' })).dueAt).toBeInstanceOf(Date);
    await ended(id, 'failed');
    expect(await changeAll(operations, 'retry', { ids: [id] })).toMatchObject({ done: 1, skipped: 0 });
    await ended(id, 'failed');
    await operations.pause({ channel: 'mail' }, { actor: 'test', for: '1h' });
    expect(await operations.pauses()).toMatchObject([{ channel: 'mail', until: expect.any(Date) as Date }]);
    await operations.resume({ channel: 'mail' }, { actor: 'test' });
    expect(await operations.list({ status: 'failed' })).toMatchObject({ deliveries: [{ id, attempts: 3 }] });
    expect(await operations.count({ status: 'succeeded' })).toEqual({ count: 8, capped: false });
    expect(await operations.channelStates()).toMatchObject([{ channel: 'mail', waiting: 0 }]);
    expect(await operations.situation()).toMatchObject({ kind: 'failed' });
    expect((await operations.audit()).events.length).toBeGreaterThan(3);
    await operations.chart();
    await module.get(QueueCounter).runOnce();
    expect(module.get(QueueCounter).latest.get('mail')).toMatchObject({ pending: 0 });
    expect(await module.get(DeliveriesHealthIndicator).readiness()).toMatchObject({ deliveries: { status: 'up' } });
    expect((await app.cleaner.runOnce()).complete).toBe(true);
  });
});
