// Work that the callback of a transaction doesn't await. All pools have one connection.
import { setImmediate as nextTurn } from 'node:timers/promises';
import { TransactionRequiredError } from 'nest-deliveries';
import { Client } from 'pg';
import { DataSource, type EntitySubscriberInterface } from 'typeorm';
import { createTestDatabase, type TestDatabase } from '../../../support/test-database';
import { gate } from '../../../support/until';
import { type Application, noted, Notes, startApplication } from './atomic/support/application';
import { Account, type ClientName, clients, withPackage } from './atomic/support/clients';
import { taken } from './atomic/support/execute';
import { findOpenTransaction } from './atomic/support/judge';
import {
  type Frame,
  gatedTables,
  messageOf,
  type Moments,
  moments,
  takeWritten,
  throughMoments,
} from './atomic/support/moments';
import { outcomeOf, runnerOf } from './support';

let database: TestDatabase;
let observer: Client;
let app: Application;

beforeAll(async () => {
  database = await createTestDatabase();
  observer = new Client(database.url);
  await observer.connect();
  await observer.query(gatedTables);
});
afterAll(() => observer.end().then(() => database.drop()));
afterEach(() => jest.restoreAllMocks());

function useApplication(client: ClientName): void {
  beforeAll(async () => void (app = await startApplication(database.url, observer, client, 'join', 1)));
  afterAll(() => app.stop());
}

const current = (): any => app.current!(app.nest);
const write = async (name: string, tx = current()) => await app.insert(tx, name);
const method = (work: () => Promise<unknown>) => app.transactional!(app.nest, work);
const numbers = (length: number) => Array.from({ length }, (_, n) => String(n));
/** The long run uses Prisma 6, which never returns the connection of a failed COMMIT to its pool. */
const survivesFailedCommit = (client: ClientName) => !(process.env.TEST_LONG && client.endsWith('Prisma'));
const refused = expect.stringContaining('recorder.outside');

/** Runs a transaction whose callback starts these listeners. */
async function run(start: (at: Moments, tx: any) => Promise<unknown>[], frame: Partial<Frame> = {}) {
  let started!: Promise<string>[];
  const result = await throughMoments(app, observer, { place: 'transaction', ending: 'commit', ...frame }, (tx, at) => {
    started = start(at, tx).map(messageOf);
  });
  const listeners = await Promise.all(started);
  expect(await findOpenTransaction(observer, 3_000)).toBeUndefined();
  return { result, listeners, stored: await takeWritten(observer) };
}

describe.each(withPackage)('with %s', (client) => {
  useApplication(client);
  const raw = runnerOf(/prisma|drizzle|kysely|knex|typeorm/.exec(client.toLowerCase())![0] as never);
  const failure = survivesFailedCommit(client) ? 'failed commit' : 'throw';
  const atEachMoment = (at: Moments) => moments.map((moment) => at[moment].then(() => write(moment)));

  it.each(['transaction', 'handler'] as const)(
    'stores what listeners write around the commit of a %s',
    async (place) => {
      expect(await run(atEachMoment, { place })).toEqual({
        result: 'resolved',
        listeners: moments.map(() => 'resolved'),
        stored: moments,
      });
    },
  );

  it.each(['throw', failure] as const)('stores none of it after a %s', async (ending) => {
    const { listeners, stored } = await run(atEachMoment, { ending });
    expect(stored).toEqual([]);
    expect(listeners.slice(1)).not.toContain('resolved');
  });

  it('refuses the listeners of a nested call that was undone, although its caller commits', async () => {
    const committed = gate();
    const listeners: Promise<string>[] = [];
    const listen = (work: () => Promise<unknown>) => void listeners.push(messageOf(committed.passed.then(work)));
    const failing = async () => {
      listen(() => write('plain'));
      listen(() => method(() => write('method')));
      await method(async () => listen(() => write('from a method')));
      listen(() => app.recorder.outside(() => write('outside')));
      throw new Error('Undone');
    };
    await app.recorder.transaction(() => app.recorder.transaction(failing).catch(() => write('caller')));
    committed.open();
    expect(await Promise.all(listeners)).toEqual([refused, refused, refused, 'resolved']);
    expect(await takeWritten(observer)).toEqual(['caller', 'outside']);
  });

  it('stores all of 150 rows that a listener writes one by one', async () => {
    const { stored } = await run(() => [
      numbers(150).reduce<Promise<unknown>>((last, n) => last.then(() => write(n)), Promise.resolve()),
    ]);
    expect(stored).toHaveLength(150);
  });

  it('gives a late method its own transaction, and lets one that is under way finish', async () => {
    const { stored } = await run((at) => [
      at.closing.then(() => method(() => write('whole'))),
      at.closing.then(() => method(() => write('half').then(() => write(taken)))),
      method(async () => {
        for (const moment of moments) await at[moment].then(() => write(moment));
      }),
    ]);
    expect(stored).toEqual([...moments, 'whole']);
  });

  if (client !== 'nestjs-cls with Kysely') {
    it('moves a late nested transaction of the client as a whole', async () => {
      const nested = (first: string, second: string) =>
        current()[client.endsWith('Prisma') ? '$transaction' : 'transaction']((tx: any) =>
          write(first, tx).then(() => write(second, tx)),
        );
      const start = (at: Moments) => [
        at.closing.then(() => nested('a', 'b')),
        at.committing.then(() => nested('half', taken)),
      ];
      expect((await run(start)).stored).toEqual(['a', 'b']);
      expect((await run(start, { ending: failure })).stored).toEqual([]);
    });
  }

  it("hands out the callback's tx, which never reaches the pool", async () => {
    const { result, listeners, stored } = await run((at, tx) => {
      expect(current() === tx).toBe(true);
      // After the commit, the tx of these two clients still points to its connection.
      const late = [at.closing, at.committing, ...(/Drizzle|Kysely/.test(client) ? [] : [at.ended])];
      return late.map((moment) => moment.then(() => (current(), write('kept', tx))));
    });
    expect({ result, stored }).toEqual({ result: 'resolved', stored: [] });
    expect(listeners).not.toContain('resolved');
  });

  it('stores what a listener of an ended method writes after the commit', async () => {
    const listener = async (at: Moments) => {
      await at.ended;
      await write('a');
      await method(() => write('b'));
      await app.recorder.transaction(() => write('c'));
    };
    const { stored } = await run((at) => [method(async () => [listener(at)]).then((started: any) => started[0])]);
    expect(stored).toEqual(['a', 'b', 'c']);
  });

  if (client === 'nestjs-cls with Prisma') {
    it('holds the methods of an extension, and lists of operations', async () => {
      const start = ({ closing }: Moments) => [
        closing.then(() => current().account.signUp('a')),
        closing.then(() => current().$transaction([app.insert(current(), 'b')])),
        closing.then(() => current().$executeRaw`INSERT INTO account (handle) VALUES (${'c'})`),
      ];
      expect((await run(start)).stored).toEqual(['a', 'b', 'c']);
      expect((await run(start, { ending: failure })).stored).toEqual([]);
    });
  }

  if (client === 'nestjs-cls with Drizzle') {
    it('holds relational queries', async () => {
      const start = ({ closing }: Moments) => [closing.then(() => current().query.account.findMany())];
      expect((await run(start)).listeners).toEqual(['resolved']);
      expect((await run(start, { ending: failure })).listeners).toEqual([refused]);
    });
  }

  it('refuses a late record, but not a late emit', async () => {
    const record = (tx: any) =>
      expect(app.recorder.record(tx, noted({ name: 'record' }))).rejects.toThrow(TransactionRequiredError);
    const { listeners, stored } = await run(({ closing }, tx) => [
      closing.then(() => record(tx)),
      closing.then(() => record(current())),
      closing.then(() => app.recorder.emit(noted({ name: 'emit' }))),
    ]);
    expect({ listeners, stored }).toEqual({ listeners: Array(3).fill('resolved'), stored: ['emit'] });
  });

  it('sends no lone BEGIN to the pool', async () => {
    expect((await run((at) => [at.closing.then(() => raw(current(), 'BEGIN'))])).listeners).toEqual([refused]);
  });

  it("rejects if a listener's statement fails in the transaction", async () => {
    const listener = async () => {
      for (const n of numbers(5)) await raw(current(), `SELECT ${n}`);
      await write(taken);
    };
    expect((await run(() => [listener()])).result).toMatch('current transaction is aborted');
    expect((await run(() => [app.recorder.outside(listener)])).result).toBe('resolved');
    expect((await run(() => [app.recorder.transaction(listener)])).result).toBe('resolved');
  });
});

describe.each(['nestjs-cls with TypeORM', 'typeorm-transactional'] as const)('with subscribers and %s', (client) => {
  useApplication(client);
  let subscriber: EntitySubscriberInterface;
  const subscribers = () => app.nest.get(DataSource).subscribers;
  beforeEach(() => void subscribers().push((subscriber = {})));
  afterEach(() => void subscribers().splice(subscribers().indexOf(subscriber), 1));
  const save = (tx: any, ...names: string[]) =>
    tx.save(
      Account,
      names.map((handle) => ({ handle })),
      { chunk: 1 },
    );

  it('a plain record takes one statement between BEGIN and COMMIT', async () => {
    const record = () =>
      app.recorder.transaction(
        async (tx) => (await app.recorder.record(current(), noted({ name: 'a' })), tx.queryRunner!.connect()),
      );
    const query = jest.spyOn(await record(), 'query');
    await record();
    expect(query).toHaveBeenCalledTimes(3);
    expect(await takeWritten(observer)).toEqual(['a']);
  });

  it('runs a late query that is a whole transaction', async () => {
    const whole = "BEGIN; INSERT INTO account (handle) VALUES ('a'); COMMIT";
    expect((await run((at) => [at.committing.then(() => current().query(whole))])).stored).toEqual(['a']);
  });

  it('a late save is atomic', async () => {
    const { stored } = await run((at) => [
      at.closing.then(() => save(current(), 'a', 'b')),
      at.committing.then(() => save(current(), 'twice', 'twice')),
    ]);
    expect(stored).toEqual(['a', 'b']);
  });

  it.each(['closing', 'ended'] as const)(
    "a save that waits until '%s' finishes after a commit, unless it is on tx",
    async (moment) => {
      const start = (at: Moments, tx: any) => {
        subscriber.beforeInsert = async ({ entity: { handle }, manager }) => {
          if (handle.startsWith('gate')) return;
          await at[moment];
          if (handle === 'a') await manager.query("INSERT INTO account (handle) VALUES ('audit')");
        };
        return [
          save(current(), 'a'),
          save(tx, 'kept'),
          current().getRepository(Account).insert({ handle: 'b' }),
          current().find(Account),
          save(tx, 'kept too'),
        ];
      };
      expect((await run(start)).stored).toEqual(['a', 'audit', 'b']);
      expect((await run(start, { ending: 'failed commit' })).stored).toEqual([]);
    },
  );

  it('a save that is still loading at the commit finishes', async () => {
    const { listeners, stored } = await run((at) => {
      subscriber.afterLoad = () => at.ended;
      return [save(current(), taken, 'a')];
    });
    expect({ listeners, stored }).toEqual({ listeners: ['resolved'], stored: ['a'] });
  });

  it('a statement that a subscriber delays until the commit is stored', async () => {
    const { stored } = await run((at) => {
      subscriber.beforeQuery = ({ query }) => (query.startsWith('INSERT') ? at.committing : undefined);
      return [write('a')];
    });
    expect(stored).toEqual(['a']);
  });

  it("doesn't make a late record wait for the commit, which waits for it", async () => {
    const { result, listeners } = await run((at, tx) => {
      jest.spyOn(app.nest.get(Notes), 'deliveries').mockImplementation(() => current().find(Account));
      return [at.closing.then(() => app.recorder.record(tx, noted({ name: 'late' })))];
    });
    expect({ result, listeners }).toEqual({ result: 'resolved', listeners: [expect.stringContaining('has returned')] });
  });

  describe('after 10 s', () => {
    /** The module's timers of that length fire at once. */
    function skipWait(): void {
      const { setTimeout } = globalThis;
      jest
        .spyOn(globalThis, 'setTimeout')
        .mockImplementationOnce((work, ms, ...rest) => setTimeout(work, ms === 10_000 ? 0 : ms, ...rest));
    }

    it('refuses a listener that a hook of the commit awaits', async () => {
      const hook = gate();
      const { result, listeners, stored } = await run(() => {
        const listener = hook.passed.then(() => (skipWait(), write('a')));
        subscriber.beforeTransactionCommit = () => (hook.open(), outcomeOf(listener));
        return [listener];
      });
      expect({ result, listeners, stored }).toEqual({
        result: 'resolved',
        listeners: [expect.stringMatching(/10 s.*hook/)],
        stored: [],
      });
    });

    it('keeps a listener waiting if only the database is slow', async () => {
      const { stored } = await run(({ committing }) => [committing.then(() => (skipWait(), write('a')))], {
        commitTakes: 30,
      });
      expect(stored).toEqual(['a']);
    });
  });
});

describe("with Kysely's queue", () => {
  useApplication('nestjs-cls with Kysely');

  it('commits 600 statements that a listener starts together', async () => {
    expect((await run(() => numbers(600).map((n) => write(n)))).stored).toHaveLength(600);
  });
});

describe.each((Object.keys(clients) as ClientName[]).filter((name) => !withPackage.includes(name)))(
  'with only %s',
  (client) => {
    useApplication(client);

    if (survivesFailedCommit(client)) {
      it('stores nothing that is written on tx around a failed COMMIT, and frees the connection', async () => {
        // Sequelize prints a failed COMMIT.
        jest.spyOn(console, 'warn').mockImplementation();
        const keepWriting = async (at: Moments, tx: any) => {
          await at.committing;
          const writes = [
            outcomeOf(app.recorder.outside(() => app.recorder.transaction((own) => write('outside', own)))),
          ];
          const ended = at.ended.then(() => true);
          do writes.push(outcomeOf(write(String(writes.length), tx)));
          while (!(await Promise.race([ended, nextTurn()])));
          await Promise.all(writes);
        };
        const { result, stored } = await run((at, tx) => [keepWriting(at, tx)], { ending: 'failed commit' });
        expect({ result, stored }).toEqual({
          result: expect.stringContaining('deferred constraint'),
          stored: ['outside'],
        });
      });
    }

    if (client === 'pg') {
      it("a handler's first statement can be a cursor or a stream that it closes unread", async () => {
        const [Cursor, QueryStream] = [require('pg-cursor'), require('pg-query-stream')];
        const uses: Record<string, (tx: any) => unknown> = {
          callback: (tx) => new Promise((resolve) => void tx.query(new Cursor('SELECT 1')).close(resolve)),
          promise: (tx) => tx.query(new Cursor('SELECT 1')).close(),
          read: async (tx) => expect(await tx.query(new Cursor('SELECT 1 AS n')).read(2)).toEqual([{ n: 1 }]),
          stream: (tx) => tx.query(new QueryStream('SELECT 1')).destroy(),
        };
        for (const [name, use] of Object.entries(uses)) {
          await app.inHandler(async (tx) => (await use(tx), write(name, tx)));
        }
        expect(await takeWritten(observer)).toEqual(Object.keys(uses));
      });
    }

    if (client === 'Knex' || client === 'Prisma') {
      it('a SELECT beside a failing nested call rejects, but not one before it', async () => {
        const select = (tx: any) => runnerOf(client.toLowerCase() as never)(tx, 'SELECT 1');
        const failing = () => outcomeOf(app.recorder.transaction((tx) => write(taken, tx)));
        await expect(
          app.recorder.transaction((tx) => Promise.all([failing(), nextTurn().then(() => select(tx))])),
        ).rejects.toThrow(/undone alone/);
        await app.recorder.transaction((tx) => select(tx).then(failing));
      });
    }
  },
);
