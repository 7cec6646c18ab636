// Calls without a `tx` inside TypeORM's `dataSource.transaction`, which they join.
import { EventEmitter } from 'node:events';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { TransactionHost } from '@nestjs-cls/transactional';
import { DeliveryChannel, type DeliveryEvent, failed } from 'nest-deliveries';
import { Propagation, runInTransaction, runOnTransactionCommit } from 'typeorm-transactional';
import { gate } from '../../../../support/until';
import { outcomeOf, undo, Undone } from '../support';
import { letterTo, Note, type Shop, useShops, write } from './shop';

const fixture = useShops();
const quiet = { run: [] };

const emit = ({ recorder }: Shop, name: string) => recorder.emit({ type: 'noted', payload: { name } });
const calls = {
  emit,
  sendMail: ({ queue }: Shop, name: string) => queue.sendMail(letterTo('ada'), { data: { name } }),
  'recorder.transaction': ({ recorder }: Shop, name: string) => recorder.transaction((tx) => write(tx, name)),
};

describe('with TypeORM alone', () => {
  const shop = fixture.share(() => fixture.start('TypeORM', quiet));

  describe.each(Object.entries(calls))('%s', (_, call) => {
    it.each<[string, (work: () => Promise<unknown>) => Promise<unknown>]>([
      ['the data source', (work) => shop().dataSource.transaction(work)],
      ['the data source, with an isolation level', (work) => shop().dataSource.transaction('SERIALIZABLE', work)],
      ["a repository's manager", (work) => shop().dataSource.getRepository(Note).manager.transaction(work)],
    ])('commits or rolls back with a transaction of %s', async (__, open) => {
      await open(() => call(shop(), 'kept'));
      await expect(open(() => call(shop(), 'undone').then(undo))).rejects.toThrow(Undone);

      expect(await fixture.names()).toEqual(['kept']);
    });

    it('is undone with its nested transaction, but not with one that runs beside it', async () => {
      const begun = gate();

      await shop().dataSource.transaction(async (tx) => {
        await outcomeOf(tx.transaction(() => call(shop(), 'undone').then(undo)));
        const beside = begun.passed.then(() => call(shop(), 'kept'));
        const failing = async () => {
          begun.open();
          await nextTurn();
          await write(tx, 'undone too').then(undo);
        };
        await Promise.all([beside, outcomeOf(tx.transaction(failing))]);
      });

      expect(await fixture.names()).toEqual(['kept']);
    });

    it('shares the outcome, and resolves, in a listener that nothing awaits', async () => {
      const outcomes: Promise<unknown>[] = [];
      const events = new EventEmitter().on('placed', (name) => outcomes.push(outcomeOf(call(shop(), name))));

      await shop().dataSource.transaction(async () => events.emit('placed', 'kept'));
      await outcomeOf(shop().dataSource.transaction(() => (events.emit('placed', 'undone'), undo())));

      expect(await Promise.all(outcomes)).toEqual(['resolved', 'resolved']);
      expect(await fixture.names()).toEqual(['kept']);
    });

    it('commits by itself after the rollback, and in recorder.outside', async () => {
      const ended = gate();
      let timer!: Promise<unknown>;

      const request = shop().dataSource.transaction(async () => {
        timer = ended.passed.then(() => call(shop(), 'late'));
        await shop().recorder.outside(() => call(shop(), 'outside'));
        await undo();
      });

      await expect(request).rejects.toThrow(Undone);
      ended.open();
      await timer;
      expect(await fixture.names()).toEqual(['late', 'outside']);
    });

    it('joins the innermost of two transactions', async () => {
      const { dataSource, recorder } = shop();
      for (const outer of [(work: any) => dataSource.transaction(work), (work: any) => recorder.transaction(work)]) {
        await outer(() => outcomeOf(dataSource.transaction(() => call(shop(), 'undone').then(undo))));
      }
      await outcomeOf(dataSource.transaction(() => dataSource.transaction(() => call(shop(), 'kept')).then(undo)));

      expect(await fixture.names()).toEqual(['kept']);
    });
  });

  it.each(['emit', 'sendMail'] as const)(
    '%s resolves after a failed statement, and the transaction rejects',
    async (name) => {
      let outcome: unknown;

      const request = shop().dataSource.transaction(async (tx) => {
        await outcomeOf(tx.query('SELECT 1 / 0'));
        outcome = await outcomeOf(calls[name](shop(), 'undone'));
      });

      await expect(request).rejects.toMatchObject({ code: '25P02' });
      expect([outcome, await fixture.names()]).toEqual(['resolved', []]);
    },
  );

  it('commits nothing of a recorder.transaction whose failure is caught', async () => {
    const { dataSource, recorder } = shop();

    await dataSource.transaction(async (outer) => {
      await write(outer, 'before');
      await outcomeOf(recorder.transaction((tx) => Promise.all([write(tx, 'undone'), emit(shop(), 'too')]).then(undo)));
      await outcomeOf(recorder.transaction((tx) => tx.query('SELECT 1 / 0')));
      await write(outer, 'then');
    });

    expect(await fixture.names()).toEqual(['before', 'then']);
  });

  it('rejects if a failed recorder.transaction has undone one of its own statements', async () => {
    const [begun, written] = [gate(), gate()];

    const request = shop().dataSource.transaction(async (tx) => {
      void outcomeOf(shop().recorder.transaction(() => (begun.open(), written.passed.then(undo))));
      await begun.passed;
      await write(tx, 'order');
      written.open();
    });

    await expect(request).rejects.toThrow(/could not be undone alone/);
  });

  it('refuses a recorder.transaction that needs a stronger isolation, and stays usable', async () => {
    const serializable = (name: string) =>
      shop().recorder.transaction((tx) => write(tx, name), { isolation: 'SERIALIZABLE' });

    await shop().dataSource.transaction(async () => {
      await expect(serializable('refused')).rejects.toThrow(/needs the isolation SERIALIZABLE/);
      await emit(shop(), 'usable');
    });
    await shop().dataSource.transaction('SERIALIZABLE', () => serializable('joined'));

    expect(await fixture.names()).toEqual(['joined', 'usable']);
  });
});

it("with nestedTransactions: 'separate', emit joins and recorder.transaction doesn't", async () => {
  const shop = await fixture.start('TypeORM', { ...quiet, nestedTransactions: 'separate' });

  await outcomeOf(
    shop.dataSource.transaction(async () => {
      await emit(shop, 'undone');
      await shop.recorder.transaction(() => emit(shop, 'kept'));
      await undo();
    }),
  );

  expect(await fixture.names()).toEqual(['kept']);
});

it('leaves recorder.transaction to an option transaction that sets the tenant', async () => {
  const transaction = (run: (tx: any) => Promise<any>): Promise<any> =>
    shop.dataSource.transaction((tx) => tx.query(`SET LOCAL app.tenant = 'acme'`).then(() => run(tx)));
  const shop: Shop = await fixture.start('TypeORM', { ...quiet, transaction, standaloneCalls: 'transaction' });
  const readTenant = () => shop.recorder.transaction((tx) => tx.query(`SHOW app.tenant`));

  expect(await shop.dataSource.transaction(readTenant)).toEqual([{ 'app.tenant': 'acme' }]);
});

it.each(['TypeORM', 'Prisma'] as const)(
  "emit and sendMail join the transaction of a channel's onFailed, on %s",
  async (stack) => {
    let tries = 0;
    @DeliveryChannel({ name: 'refusing', maxAge: '1h' })
    class Refusing {
      deliveries = ({ type }: DeliveryEvent) => (type === 'refused' ? [{ destination: 'crm', payload: null }] : []);
      send = async () => failed('refused');
      async onFailed(): Promise<void> {
        tries += 1;
        await emit(shop, `event ${tries}`);
        await calls.sendMail(shop, `email ${tries}`);
        if (tries === 1) await undo();
      }
    }
    const shop: Shop = await fixture.start(stack, { run: ['refusing'], providers: [Refusing] });

    await shop.recorder.emit({ type: 'refused', payload: { name: 'cause' } });

    await fixture.reach(1, 'failed');
    expect(await fixture.names()).toEqual(['cause', 'email 2', 'event 2']);
  },
);

describe.each(['typeorm-transactional', 'TypeORM with nestjs-cls'] as const)('beside %s', (stack) => {
  const shop = fixture.share(() => fixture.start(stack, quiet));
  const host = () => shop().module.get<TransactionHost<any>>(TransactionHost);
  const isCls = stack !== 'typeorm-transactional';
  const method = (work: () => Promise<unknown>, propagation = Propagation.REQUIRED) =>
    isCls ? host().withTransaction(propagation as never, work) : runInTransaction(work, { propagation });
  const direct = (work: () => Promise<unknown>) => shop().dataSource.transaction(work);
  const insert = (text: string) => (isCls ? host().tx : shop().dataSource).getRepository(Note).insert({ text });

  it.each(Object.entries(calls))('%s joins the innermost transaction', async (_, call) => {
    await method(() => outcomeOf(direct(() => call(shop(), 'undone').then(undo))));
    await direct(() => outcomeOf(method(() => call(shop(), 'undone too').then(undo))));
    await outcomeOf(method(() => direct(() => call(shop(), 'a')).then(undo)));
    await outcomeOf(direct(() => method(() => call(shop(), 'b')).then(undo)));

    expect(await fixture.names()).toEqual(['a', 'b']);
  });

  it.each(Object.entries(calls))('%s leaves every transaction with NOT_SUPPORTED', async (_, call) => {
    const leave = (name: string) => method(() => call(shop(), name), Propagation.NOT_SUPPORTED).then(undo);

    await outcomeOf(direct(() => leave('a')));
    await outcomeOf(method(() => leave('b')));
    await outcomeOf(method(() => direct(() => leave('c'))));
    const without = () => host().withoutTransaction(() => call(shop(), 'd'));
    if (isCls) await outcomeOf(direct(() => without().then(undo)));

    expect(await fixture.names()).toEqual(isCls ? ['a', 'b', 'c', 'd'] : ['a', 'b', 'c']);
  });

  it("lends the savepoint of recorder.transaction to the package's services", async () => {
    const { recorder } = shop();

    await direct(async () => {
      await recorder.transaction(() => method(() => insert('kept')));
      await outcomeOf(recorder.transaction(() => insert('undone').then(undo)));
    });
    await outcomeOf(direct(() => recorder.transaction(() => insert('undone too')).then(undo)));

    expect(await fixture.names()).toEqual(['kept']);
  });

  if (isCls) return;

  it('runs a commit hook of such a savepoint only after the commit', async () => {
    const steps: string[] = [];
    const addHook = async (name: string) => {
      await shop().recorder.transaction(async () => runOnTransactionCommit(() => steps.push(name)));
      await fixture.names();
      steps.push('callback');
    };
    const hooked = gate();

    await outcomeOf(direct(() => addHook('undone').then(undo)));
    await direct(async () => {
      await addHook('hook');
      await shop().recorder.transaction(async () => runOnTransactionCommit(hooked.open));
    });

    await hooked.passed;
    expect(steps).toEqual(['callback', 'callback', 'hook']);
  });
});
