import { DeliveryRecorder, TransactionRequiredError } from 'nest-deliveries';
import { TransactionHost } from '@nestjs-cls/transactional';
import { runOnTransactionCommit, runOnTransactionRollback } from 'typeorm-transactional';
import { rarePolls } from '../support/deliveries-app';
import { record } from '../support/fixture';
import { firstInCi } from '../support/long-run';
import { createTestDatabase } from '../support/test-database';
import { gate, until } from '../support/until';
import { allClients, driverCount } from './all-clients';
import { type ApplicationName, applications, startApplication } from '../support/clients/applications';
import { runIn, startWith } from '../support/clients/plain-app';
import { handlerOf, increment, orderPaid, orders, useHandlers } from '../support/handlers/handlers';

// Everything that has a notion of the current transaction joins that of a handler, and that of recorder.transaction.

const fixture = useHandlers();
class Undone extends Error {}
const undo = () => Promise.reject(new Undone());
const caught = (work: Promise<unknown>) =>
  work.then(
    () => 'succeeded',
    (error) => error,
  );

async function start(name: ApplicationName, run: (handling: any) => unknown = () => undefined, options = {}) {
  const handler = handlerOf(orderPaid, { name: 'credits', transactional: true }, (_, handling) => run(handling));
  return fixture.keep(await startApplication(name, fixture.database.url, [handler], options));
}

describe.each(Object.keys(applications) as ApplicationName[])('with %s', (name) => {
  const handle = jest.fn();
  const shared = fixture.share(() => start(name, handle, rarePolls));
  afterEach(() => handle.mockReset());

  it('the services of a handler that throws once write once, also to the row that the handler has locked', async () => {
    const app = shared();
    handle.mockImplementation(async ({ tx, attempt }) => {
      await app.credits.grant();
      await runIn(tx, increment);
      await app.credits.inside(() => app.credits.grant());
      if (attempt === 1) throw new Undone();
    });
    await record(app, ...orders(3));
    expect(await fixture.ended()).toMatchObject(Array(3).fill({ status: 'succeeded', attempts: 2 }));
    expect(await fixture.counter()).toBe(9);
  });

  it('recorder.transaction commits the writes of services together with its events, or neither', async () => {
    const { recorder, credits } = shared();
    const place = (then: () => unknown) =>
      recorder.transaction(async (tx) => {
        await credits.inside(() => credits.grant());
        await recorder.record(tx, orders(1));
        await then();
      });
    await expect(place(undo)).rejects.toThrow(Undone);
    await place(() => undefined);
    expect(await fixture.ended()).toHaveLength(1);
    expect(await fixture.counter()).toBe(1);
  });

  it('what runs beside the part of a handler that throws writes nothing', async () => {
    let isWriting = true;
    const app = shared();
    handle.mockImplementation(async ({ tx, attempt }) => {
      if (attempt > 1) return;
      const write = async () => {
        const direct = async () => (tx.execute ?? tx.$executeRawUnsafe ?? tx.query).call(tx, increment);
        for (const each of [direct, direct, async () => app.credits.grant(), direct]) await caught(each());
        isWriting = false;
      };
      await Promise.all([write(), undo()]);
    });
    await record(app, ...orders(1));
    await fixture.ended();
    await until('it has given up', () => !isWriting);
    expect(await fixture.counter()).toBe(0);
  });

  it('an error that the caller of a joined call catches undoes only that call, also beside others', async () => {
    const { recorder, credits } = shared();
    const grant = (then: (tx: any) => unknown) =>
      recorder.transaction(async (tx) => {
        await credits.grant();
        await recorder.record(tx, orders(1));
        await then(tx);
      });
    const broken = (tx: any) => runIn(tx, 'SELECT 1/0');
    await recorder.transaction(() => Promise.allSettled([grant(() => 0), grant(undo), grant(broken), grant(() => 0)]));
    expect(await fixture.ended()).toHaveLength(2);
    expect(await fixture.counter()).toBe(2);
  });

  // The other clients wrap PostgreSQL's error.
  if (name === 'TypeORM' || name === 'pg') {
    it('recorder.transaction rejects if its work has swallowed an SQL error', async () => {
      const swallowing = shared().recorder.transaction((tx) => caught(runIn(tx, 'SELECT 1/0')));
      await expect(swallowing).rejects.toMatchObject({ code: '25P02' });
    });
  }

  // The option `transaction` has no isolation.
  if (['TypeORM', 'typeorm-transactional', 'Prisma and @nestjs-cls/transactional'].includes(name)) {
    it('a joined call never loses its isolation', async () => {
      const { recorder } = shared();
      const level = (isolation: 'REPEATABLE READ' | 'SERIALIZABLE') =>
        recorder.transaction((tx) => runIn(tx, "SELECT current_setting('transaction_isolation') AS level"), {
          isolation,
        });
      expect(await recorder.transaction(() => level('REPEATABLE READ'), { isolation: 'SERIALIZABLE' })).toEqual([
        { level: 'serializable' },
      ]);
      await expect(recorder.transaction(() => level('SERIALIZABLE'))).rejects.toThrow(
        /needs the isolation SERIALIZABLE.*READ COMMITTED/,
      );
    });
  }

  it('work that outlives a commit has its own transaction, and work that outlives a rollback throws', async () => {
    const { recorder, credits } = shared();
    const outlive = async (then: () => unknown) => {
      const over = gate();
      let later!: Promise<unknown>;
      await caught(
        recorder.transaction(async () => {
          later = caught(over.passed.then(() => credits.grant()));
          await then();
        }),
      );
      over.open();
      return await later;
    };
    expect(await outlive(undo)).not.toBe('succeeded');
    expect(await fixture.counter()).toBe(0);
    expect(await outlive(() => undefined)).toBe('succeeded');
    expect(await fixture.counter()).toBe(1);
  });
});

it.each(firstInCi(allClients, driverCount))('a service joins a transaction of %s in a savepoint', async (_, open) => {
  const client = fixture.keep(await open(fixture.database.url));
  const app = fixture.keep(
    await startWith(fixture.database.url, [], { transaction: (run) => client.transaction(run) }),
  );
  const recorder = app.get(DeliveryRecorder);
  const grant = (then: () => unknown) => recorder.transaction((tx) => runIn(tx, increment).then(then));
  await recorder.transaction(async () => {
    await grant(() => 0);
    await expect(grant(undo)).rejects.toThrow(Undone);
  });
  expect(await fixture.counter()).toBe(1);
});

describe('a joined call', () => {
  describe('with Drizzle', () => {
    const shared = fixture.share(() => start('Drizzle and @nestjs-cls/transactional', undefined, rarePolls));

    it.each([
      ['commit', () => undefined, 1],
      ['rollback', undo, 0],
    ])('that was not awaited ends before the %s', async (_, then, counter) => {
      const { recorder } = shared();
      const [begun, returned] = [gate(), gate()];
      const outer = recorder.transaction(async () => {
        const audit = recorder.transaction(async (tx) => {
          begun.open();
          await returned.passed;
          await runIn(tx, 'SELECT pg_sleep(0.05)::text');
          await runIn(tx, increment);
        });
        void caught(audit);
        await begun.passed;
        returned.open();
        await then();
      });
      await caught(outer);
      expect(await fixture.counter()).toBe(counter);
    });
  });

  describe('with TypeORM', () => {
    const shared = fixture.share(() => start('TypeORM', undefined, rarePolls));

    it('can run beside a call of record', async () => {
      const { recorder, credits } = shared();
      await recorder.transaction((tx) =>
        Promise.all([credits.grant(), recorder.record(tx, orders(1)), credits.grant()]),
      );
      expect(await fixture.ended()).toHaveLength(1);
      expect(await fixture.counter()).toBe(2);
    });

    it('that fails rolls everything back if it would undo what its caller wrote meanwhile', async () => {
      const { recorder } = shared();
      const [begun, written] = [gate(), gate()];
      const outer = recorder.transaction(async (tx) => {
        const audit = caught(recorder.transaction(() => (begun.open(), written.passed.then(undo))));
        await begun.passed;
        await tx.query(increment);
        written.open();
        await audit;
      });
      await expect(outer).rejects.toThrow(/Await recorder\.transaction/);
    });

    it('throws after the call that started it was undone', async () => {
      const { recorder, credits } = shared();
      const over = gate();
      await recorder.transaction(async () => {
        let later!: Promise<unknown>;
        await caught(recorder.transaction(() => ((later = caught(over.passed.then(() => credits.grant()))), undo())));
        over.open();
        expect(await later).toBeInstanceOf(TransactionRequiredError);
      });
      expect(await fixture.counter()).toBe(0);
    });
  });
});

describe('@nestjs-cls/transactional', () => {
  it('can leave the transaction', async () => {
    const { recorder, module } = await start('TypeORM and @nestjs-cls/transactional');
    const audit = () =>
      module.get(TransactionHost).withoutTransaction(() => recorder.transaction((tx) => tx.query(increment)));
    await caught(recorder.transaction(() => audit().then(undo)));
    expect(await fixture.counter()).toBe(1);
  });

  it('is left alone if it belongs to another database', async () => {
    const other = await createTestDatabase({ empty: true });
    fixture.keep({ close: () => other.drop() });
    await other.query('CREATE TABLE counter AS SELECT 0 AS value');
    const app = await startApplication(
      'Prisma and @nestjs-cls/transactional',
      other.url,
      [handlerOf(orderPaid, { name: 'a' })],
      {
        connection: fixture.database.url,
      },
    );
    fixture.keep(app);
    await app.recorder.transaction((tx) => app.credits.grant().then(() => app.recorder.record(tx, orders(1))));
    expect(await fixture.ended()).toHaveLength(1);
    expect(await other.query('SELECT value FROM counter')).toEqual([{ value: 1 }]);
  });

  it.each(['Prisma and @nestjs-cls/transactional', 'Drizzle and @nestjs-cls/transactional'] as const)(
    'keeps code working that takes tx for a pg client, with %s',
    async (name) => {
      const { recorder } = await start(name);
      await recorder.transaction(async (tx: any) => {
        expect(await tx.query('UPDATE counter SET value = value + $1', [2])).toMatchObject({ rowCount: 1, rows: [] });
        expect(await tx.query({ text: 'SELECT value FROM counter' })).toMatchObject({
          rowCount: 1,
          rows: [{ value: 2 }],
        });
      });
    },
  );
});

it('runs the hooks of typeorm-transactional', async () => {
  const ran: string[] = [];
  const app = await start('typeorm-transactional', ({ attempt }) => {
    runOnTransactionCommit(() => void ran.push(`commit ${attempt}`));
    runOnTransactionRollback(() => void app.credits.grant().then(() => ran.push(`rollback ${attempt}`)));
    return attempt === 1 ? undo() : undefined;
  });
  await record(app, ...orders(1));
  await until('both have run', () => ran.length === 2);
  expect(ran.toSorted()).toEqual(['commit 2', 'rollback 1']);
});

it.each(['TypeORM', 'Prisma', 'pg'] as const)(
  'a handler whose helper commits fails permanently, with %s',
  async (name) => {
    let then: () => unknown;
    const app = await start(name, async ({ tx }) => {
      for (const text of ['BEGIN', increment, 'COMMIT']) {
        await (name === 'Prisma' ? tx.$executeRawUnsafe(text) : tx.query(text));
      }
      await then();
    });
    for (then of [() => undefined, undo]) {
      await record(app, ...orders(1));
      await until('it was attempted', async () => (await fixture.deliveries()).every(({ error }) => error));
    }
    await app.close();
    expect(await fixture.deliveries()).toMatchObject(
      Array(2).fill({ status: 'failed', attempts: 1, error: 'committed_early' }),
    );
    expect(await fixture.counter()).toBe(2);
    expect(fixture.errors.filter((text) => /^Handler "credits" .*ran COMMIT/.test(text))).toHaveLength(2);
    expect(fixture.errors.join()).not.toContain('Await');
  },
);
