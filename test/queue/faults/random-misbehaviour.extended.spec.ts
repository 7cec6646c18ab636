import { draftsFrom, InvalidDraftError } from 'nest-deliveries';
import { randomBytes, randomInt } from 'node:crypto';
import { grantsOf } from '../../support/documented-grants';
import { startDeliveriesApp, type DeliveriesApp } from '../../support/deliveries-app';
import { useApp } from '../../support/fixture';
import { spawnTs } from '../../support/ts-child';
import { until } from '../../support/until';
import type { Deed } from './support/hostile-main';
import { hostileErrors, hostileOutcomes } from './support/hostile-values';
import { scriptedChannel } from '../../support/channels/scripted-channel';
import { isLongRun } from '../../support/long-run';

/** Number of hostile rows and recorded drafts. */
const rounds = isLongRun ? 5_000 : 400;
/** Set `HOSTILE_SEED` to the seed of a failed run to write the same rows again. */
const seed = Number(process.env.HOSTILE_SEED ?? randomInt(2 ** 31));

/** Seeded random numbers (mulberry32). */
let state = seed;
function random(): number {
  state = (state + 0x6d2b79f5) | 0;
  let mixed = Math.imul(state ^ (state >>> 15), 1 | state);
  mixed = (mixed + Math.imul(mixed ^ (mixed >>> 7), 61 | mixed)) ^ mixed;
  return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32;
}
const oneOf = <T>(values: readonly T[]): T => values[Math.floor(random() * values.length)]!;

const times = [
  'now()',
  `'infinity'`,
  `'-infinity'`,
  `'epoch'`,
  `'9999-12-31 23:59:59+00'`,
  `'10000-01-01'`,
  `'0044-03-15 BC'`,
];
const texts = [
  `''`,
  `'x'`,
  `E'\\\\x1b[2J\\u202e<script>'`,
  `repeat('é', 255)`,
  `repeat('x', 256)`,
  `repeat('x', 3000)`,
];
const documents = [
  `'null'`,
  `'1'`,
  `'[1e400, 1e-400]'`,
  `(repeat('[', 200) || repeat(']', 200))::jsonb`,
  `(repeat('[', 5000) || repeat(']', 5000))::jsonb`,
  `to_jsonb(repeat('x', 500000))`,
  `to_jsonb(array_fill(1e300::numeric, ARRAY[3000]))`,
  `'{"__proto__": null, "constructor": 1, "toJSON": 2, "then": 3}'`,
];
const counts = ['0', '1', '1000000000', '2147483647', '-1'];

/** SQL expressions for columns that a recording role may write. */
const recordable: Readonly<Record<string, readonly string[]>> = {
  id: [`'00000000-0000-0000-0000-000000000000'`, `'ffffffff-ffff-ffff-ffff-ffffffffffff'`],
  channel: texts,
  destination: texts,
  recipient: documents,
  payload: documents,
  lane: texts,
  due_at: times,
  deadline: times,
  created_at: times,
  waiting_since: times,
};
/** SQL expressions for columns that only an administrator may write. */
const forbidden: Readonly<Record<string, readonly string[]>> = {
  attempts: counts,
  attempts_at_retry: counts,
  crashes: ['0', '1', '2', '2147483647', '-1'],
  retried_at: times,
  settled_at: times,
  lease_expires_at: times,
  claim_token: ['gen_random_uuid()'],
  last_error: texts,
  dedupe_key: texts,
};

let recording: DeliveriesApp;
const web = `web_${randomBytes(4).toString('hex')}`;
const channel = scriptedChannel({ name: 'mail', maxAge: '1d' });

const { database } = useApp({
  database: 'shared',
  async tearDown() {
    await recording?.close();
    await database.query(`DROP OWNED BY ${web}`);
    await database.query(`DROP ROLE ${web}`);
  },
});

beforeAll(async () => {
  await database.query(`CREATE ROLE ${web}`);
  for (const grant of grantsOf('rights-of-recording', 'web', web)) await database.query(grant);
  recording = await startDeliveriesApp(database.url, [channel.type], { workers: 0, cleanUpInterval: false });
});

/**
 * Inserts a row with a few hostile values.
 *
 * @param role `NONE` for the administrator
 * @returns `accepted`, or the SQLSTATE of the error
 */
async function insertRow(role: string, hostile: Readonly<Record<string, readonly string[]>>): Promise<string> {
  const row: Record<string, string> = {
    id: 'gen_random_uuid()',
    event_id: 'gen_random_uuid()',
    channel: `'mail'`,
    destination: `'by hand'`,
    payload: `'{}'`,
    due_at: 'now()',
    created_at: 'now()',
  };
  const most = oneOf([1, 1, 2]);
  for (let n = 0; n < most; n += 1) {
    const column = oneOf(Object.keys(hostile));
    row[column] = oneOf(hostile[column]!);
  }
  if (row['claim_token']) row['lease_expires_at'] ??= 'now()';
  if (random() < 0.3) {
    row['ordering_key'] = `gen_random_uuid()::text`;
    row['ordinal'] = oneOf(['1', '-9223372036854775808', '9223372036854775807']);
  }
  await database.query(`SET ROLE ${role}`);
  try {
    const insert = `INSERT INTO deliveries.deliveries (${Object.keys(row).join(', ')}) VALUES (${Object.values(row).join(', ')})`;
    await database.query(insert);
    return 'accepted';
  } catch (error) {
    return (error as { code: string }).code;
  } finally {
    await database.query('RESET ROLE');
  }
}

const deed = (): Deed => {
  const does = oneOf(['throw', 'return', 'throw in onFailed', 'throw', 'return', 'throw late'] as const);
  return { does, what: oneOf(Object.keys(does === 'return' ? hostileOutcomes : hostileErrors)) };
};

/** Records hostile values with the library. */
async function record(): Promise<unknown> {
  const drafts = [
    { payload: deed() },
    { payload: deed(), lane: oneOf(['a', 'b']) },
    { payload: { n: oneOf([1e308, NaN, 1n, Symbol('hostile')]) } },
    { payload: {}, deadline: oneOf([Infinity, new Date(NaN), new Date(8.64e15), new Date(0)]) },
    { payload: {}, notBefore: oneOf([Infinity, new Date(NaN), new Date(0)]) },
  ];
  const query = draftsFrom(
    `SELECT 'queried' AS destination, ${oneOf(documents)} AS payload, ${oneOf(times)}::timestamptz AS deadline, ${oneOf(times)}::timestamptz AS not_before`,
  );
  const given = random() < 0.2 ? query : { destination: 'recorded', ...oneOf(drafts) };
  const { recorder } = recording;
  return recorder
    .transaction((tx) => recorder.enqueue(tx, channel.type, given as never))
    .catch((error: unknown) => (error instanceof InvalidDraftError ? error.code : Promise.reject(error)));
}

test('no row and no exception stops a process or its channel', async () => {
  const child = spawnTs('test/queue/faults/support/hostile-main.ts', {
    args: [database.url],
    env: { NODE_OPTIONS: '--unhandled-rejections=strict' },
  });
  let output = '';
  let exit: string | undefined;
  for (const stream of [child.stdout!, child.stderr!]) stream.on('data', (text: Buffer) => (output += text.toString()));
  child.on('exit', (code, signal) => (exit = `The process exited with ${code ?? signal}:\n${output}`));
  const isAlive = (): void => {
    if (exit !== undefined) throw new Error(exit);
  };
  let port = 0;
  child.on('message', (message) => (port = message as number));
  const read = async (path: string): Promise<string> => {
    const response = await fetch(`http://127.0.0.1:${port}/admin/deliveries/${path}`);
    const text = await response.text();
    expect([path, response.status, text.length < 1_500_000]).toEqual([path, 200, true]);
    return text;
  };

  try {
    await until('the application is up', () => (isAlive(), port > 0), 60_000);
    const answers = new Map<string, number>();
    let healthy = 0;
    for (let round = 0; round < rounds; round += 1) {
      const answer =
        random() < 0.5 ? await insertRow(web, recordable) : await insertRow('NONE', { ...recordable, ...forbidden });
      answers.set(answer, (answers.get(answer) ?? 0) + 1);
      await record();
      if (round % 10 === 0) {
        const { recorder } = recording;
        const draft = { destination: 'healthy', payload: {} };
        await recorder.transaction((tx) => recorder.enqueue(tx, channel.type, draft));
        healthy += 1;
      }
      if (round % 50 === 0) await read('messages');
      isAlive();
    }
    // Some rows were accepted and some rejected, the latter only because of their values.
    expect(answers.get('accepted')).toBeGreaterThan(10);
    expect(answers.get('23514')).toBeGreaterThan(10);
    expect([...answers.keys()].filter((code) => !/^(accepted|22...|23...|54...)$/.test(code))).toEqual([]);

    const unfinished = (where: string): Promise<unknown[]> =>
      database.query(
        `SELECT to_jsonb(d) - 'payload' - 'recipient' AS row FROM deliveries.deliveries d WHERE ${where} LIMIT 3`,
      );
    // A row written with a lease counts as being sent until its end.
    const isDue = `channel = 'mail' AND status = 'pending'
      AND greatest(due_at, lease_expires_at) < now() + interval '1 hour'`;
    await until(
      'everything that was due has ended',
      async () => (isAlive(), (await unfinished(isDue)).length === 0),
      60_000,
    ).catch(async (error: Error) => {
      const holds = await database.query('SELECT * FROM deliveries.delivery_lanes');
      throw new Error(`${error.message}: ${JSON.stringify({ unfinished: await unfinished(isDue), holds })}`);
    });
    expect(await unfinished(`status = 'failed' AND last_error IS NULL`)).toEqual([]);
    expect(await unfinished(`destination = 'healthy' AND status <> 'succeeded'`)).toEqual([]);
    expect(healthy).toBeGreaterThan(3);

    for (let after: string | undefined = ''; after !== undefined;) {
      const page = JSON.parse(await read(`api/deliveries?limit=1000${after && `&after=${after}`}`)) as {
        next?: string;
      };
      after = page.next;
    }
    for (const { id } of await database.query<{ id: string }>(
      'SELECT id FROM deliveries.deliveries ORDER BY random() LIMIT 50',
    )) {
      await read(`messages/${id}`);
    }
    await read('now');
    isAlive();
  } catch (error) {
    throw new Error(`HOSTILE_SEED=${seed} repeats the rows of this failure.`, { cause: error });
  } finally {
    child.kill();
  }
});
