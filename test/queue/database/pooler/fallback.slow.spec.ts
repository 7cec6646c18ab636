import { succeeded } from 'nest-deliveries';
import { Client } from 'pg';
import { WorkerDatabase } from '../../../../libs/queue/src/database/connections/worker-database';
import { captureLog } from '../../../support/captured-log';
import { enqueue } from '../../../support/channels/enqueue';
import { scriptedChannel } from '../../../support/channels/scripted-channel';
import { shortLease } from '../../../support/deliveries-app';
import { useApp } from '../../../support/fixture';
import { until } from '../../../support/until';
import { type PipelineFault, startFaultyPooler } from './faulty-pooler';
import { kindOf, skipTime, watchRoundTrips } from './round-trips';

const fixture = useApp({ database: 'shared' });
const { database } = fixture;

beforeAll(() => database.query('CREATE TABLE notes (text text)'));
beforeEach(() => database.query('DELETE FROM notes; DELETE FROM deliveries.deliveries'));
afterEach(() => jest.restoreAllMocks());

const plainTransaction = ['BEGIN', 'text', 'COMMIT'];
const isWarning = (line: string): boolean => line.includes('plain transactions');
/** Mishandles only the pipelines with the value `marked`, so that the workers' probes pass. */
const forMarked = (fault: PipelineFault) => (pipeline: string) => (pipeline.includes('marked') ? fault : undefined);

async function behindPooler({ fault, timeout = 10_000 }: { fault?: PipelineFault; timeout?: number } = {}) {
  const pooler = fixture.keep(await startFaultyPooler(database.url, fault));
  const log = captureLog();
  const workers = fixture.keep(new WorkerDatabase({ connectionString: pooler.url, max: 1, query_timeout: timeout }));
  const roundTrips = watchRoundTrips();
  /** Inserts a note, and returns the round trips. */
  const write = async (text = 'marked', options = {}): Promise<string[]> => {
    roundTrips.length = 0;
    await workers.query('write', 'INSERT INTO notes VALUES ($1)', [text], options);
    return roundTrips.map(kindOf);
  };
  const countNotes = async () => (await database.query(`SELECT FROM notes WHERE text = 'marked'`)).length;
  return { pooler, workers, write, countNotes, warnings: () => log.filter(isWarning) };
}

describe('an application', () => {
  async function startBehind(fault: PipelineFault | undefined, options = {}) {
    const pooler = fixture.keep(await startFaultyPooler(database.url, fault));
    const mail = scriptedChannel({ name: 'mail', maxAge: '1d' });
    const arrived: number[] = [];
    mail.on('note', ({ payload }) => (arrived.push(payload.n!), succeeded()));
    const app = await fixture.startAt(pooler.url, [mail.type], { listen: false, ...options });
    const numbers = Array.from({ length: 10 }, (_, n) => n);
    const send = (more = {}) =>
      enqueue(
        app,
        mail,
        numbers.map((n) => ({ script: 'note', n })),
        more,
      );
    return { pooler, app, arrived, numbers, send };
  }

  it('delivers everything once and in order behind a pooler that swallows every pipeline', async () => {
    const { app, arrived, numbers, send } = await startBehind('swallows');
    await send({ orderingKey: 'ada' });
    expect(await fixture.ended()).toMatchObject(numbers.map(() => ({ status: 'succeeded', attempts: 1 })));
    expect(arrived).toEqual(numbers);
    expect(app.module.get(WorkerDatabase).poolerAdvice).toContain('plain transactions');
  });

  it('delivers what a claim has taken whose reply the pooler has swallowed, and warns once', async () => {
    const { pooler, arrived, numbers, send } = await startBehind(undefined, {
      ...shortLease,
      connection: { query_timeout: 3_000 },
    });
    const log = captureLog();
    pooler.breaksAtReply = 'script';
    await send();
    await until('all have arrived', () => new Set(arrived).size === numbers.length, 60_000);
    expect(await fixture.ended()).toMatchObject(numbers.map(() => ({ status: 'succeeded' })));
    expect(await fixture.rows('attempts = 2')).not.toEqual([]);
    expect(arrived.toSorted((a, b) => a - b)).toEqual(numbers);
    expect(log.filter(isWarning)).toHaveLength(1);
  }, 120_000);
});

it.each<PipelineFault>(['disconnects', { code: '0A000' }, { code: '08P01' }, { code: 'XX000' }, { code: '42601' }])(
  'behind a pooler that meets every pipeline with %j, no statement fails, and each runs once',
  async (fault) => {
    const { write, countNotes, warnings } = await behindPooler({ fault });
    await Promise.all([write(), write(), write()]);
    expect(await write()).toEqual(plainTransaction);
    expect(await countNotes()).toBe(4);
    expect(warnings()).toEqual([expect.stringContaining('give the option connection a direct URL')]);
  },
);

it.each(['57014', '55000', '42501'])(
  "a pooler that begins to refuse pipelines with PostgreSQL's own code %s fails only one statement",
  async (code) => {
    const { pooler, write, countNotes, warnings } = await behindPooler();
    await write('first');
    pooler.faultOf = () => ({ code });
    await expect(write()).rejects.toMatchObject({ code });
    await write();
    expect(await countNotes()).toBe(1);
    expect(warnings()).toHaveLength(1);
  },
);

it('a pipeline that hangs after its commit is not sent again', async () => {
  const { pooler, write, countNotes, warnings } = await behindPooler({ timeout: 3_000 });
  await write('first');
  pooler.faultOf = forMarked('swallows the reply');
  await expect(write()).rejects.toThrow('timeout');
  expect(await countNotes()).toBe(1);
  // One lost reply may be the network's fault.
  expect((await write('next')).at(-1)).toBe('pipeline');
  expect(warnings()).toEqual([]);
});

it('a statement that may run twice is not sent into a second pipeline that would fail too', async () => {
  const { pooler, write, countNotes } = await behindPooler();
  await write('first');
  const markedPipelines: string[] = [];
  pooler.faultOf = (pipeline) => (pipeline.includes('marked') && markedPipelines.push(pipeline), 'disconnects');
  await write('marked', { mayRepeat: true });
  expect(markedPipelines).toHaveLength(1);
  expect(await countNotes()).toBe(1);
});

it.each<PipelineFault>(['disconnects', { code: '42601' }])(
  'if only probes pass, and other pipelines meet %j, the third failure ends the pipelines, and later the first',
  async (fault) => {
    const { pooler, workers, write, warnings } = await behindPooler();
    await write('first');
    pooler.faultOf = forMarked(fault);
    const writeTimes = async (count: number) => {
      for (let n = 0; n < count; n += 1) await write('marked', { mayRepeat: true }).catch(() => undefined);
    };
    await writeTimes(5);
    expect([pooler.faults, warnings().length]).toEqual([3, 1]);
    expect(await write()).toEqual(plainTransaction);

    skipTime(300_000);
    await write('starts the probe');
    await until('the probe has passed', () => workers.poolerAdvice === undefined);
    await writeTimes(5);
    expect([pooler.faults, warnings().length]).toEqual([4, 1]);
  },
);

it('failures that lie more than five minutes apart do not add up', async () => {
  const { pooler, write, warnings } = await behindPooler();
  await write('first');
  pooler.faultOf = forMarked({ code: '42601' });
  for (let n = 0; n < 4; n += 1) {
    await write();
    skipTime(151_000);
  }
  expect((await write('next')).at(-1)).toBe('pipeline');
  expect(warnings()).toEqual([]);
});

it('the workers go back to pipelines five minutes later, if the pooler passes them then', async () => {
  const { pooler, workers, write, warnings } = await behindPooler({ fault: 'disconnects' });
  await write();
  pooler.faultOf = () => undefined;
  skipTime(240_000);
  expect(await write()).toEqual(plainTransaction);
  skipTime(60_000);
  await write();
  await until('the probe has passed', () => workers.poolerAdvice === undefined);
  expect(await write()).toEqual(['pipeline']);
  expect(warnings()).toHaveLength(1);
});

it("the statements' own errors and PostgreSQL's restarts are not blamed on the pooler", async () => {
  const { workers, write, warnings } = await behindPooler();
  for (let n = 0; n < 4; n += 1) {
    await expect(workers.query('data', 'SELECT 1 / $1::integer', [0])).rejects.toMatchObject({ code: '22012' });
    await expect(workers.query('table', 'SELECT FROM missing', [])).rejects.toMatchObject({ code: '42P01' });
    const terminate = 'SELECT pg_terminate_backend(pg_backend_pid())';
    await expect(workers.query('end', terminate, [])).rejects.toMatchObject({ code: '57P01' });
  }
  await write();
  expect(await write()).toEqual(['pipeline']);
  expect(warnings()).toEqual([]);
});

it('a pooler that refuses only prepared statements gets pipelines without them', async () => {
  const { pooler, workers, write, countNotes, warnings } = await behindPooler();
  pooler.faultOf = (pipeline) => (/deliveries_[0-9a-f]{32}/.test(pipeline) ? { code: '0A000' } : undefined);
  await write();
  expect(await write()).toEqual(['pipeline']);
  for (let n = 0; n < 2; n += 1) {
    expect(workers.poolerAdvice).toBeUndefined();
    skipTime(10_000);
    expect(await write()).toEqual(['pipeline', 'pipeline']);
  }
  expect(workers.poolerAdvice).toContain('refusing prepared statements');
  skipTime(10_000);
  expect(await write()).toEqual(['pipeline']);
  expect(await countNotes()).toBe(5);
  expect(warnings()).toEqual([]);
});

it('a client without access to the protocol, as that of pg-native, uses plain transactions', async () => {
  class OpaqueClient extends Client {
    constructor(config: object) {
      super(config);
      return new Proxy(this, {
        get(client, name) {
          const value = name === 'connection' ? undefined : Reflect.get(client, name);
          return typeof value === 'function' ? value.bind(client) : value;
        },
      });
    }
  }
  const pooler = fixture.keep(await startFaultyPooler(database.url, 'swallows'));
  captureLog();
  const workers = fixture.keep(new WorkerDatabase({ connectionString: pooler.url, Client: OpaqueClient as never }));
  expect(await workers.query('one', 'SELECT $1::integer AS n', [1])).toEqual([{ n: 1 }]);
  expect(workers.poolerAdvice).toContain('pg-native');
  expect(pooler.faults).toBe(0);
});
