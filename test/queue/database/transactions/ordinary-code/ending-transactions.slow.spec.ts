// Calls that begin after the callback of their transaction has ended, and before the transaction has.
import { TransactionHost } from '@nestjs-cls/transactional';
import { DeliveryChannel, type DeliveryEvent, failed } from 'nest-deliveries';
import type { EntitySubscriberInterface } from 'typeorm';
import { Propagation, runInTransaction } from 'typeorm-transactional';
import { gate } from '../../../../support/until';
import { outcomeOf, undo, Undone } from '../support';
import { letterTo, type Shop, useShops, write } from './shop';

const fixture = useShops();
const quiet = { run: [] };
type Work = (tx: any) => Promise<unknown>;

const emit = ({ recorder }: Shop, name: string) => recorder.emit({ type: 'noted', payload: { name } });
const sendMail = ({ queue }: Shop, name: string) => queue.sendMail(letterTo('ada'), { data: { name } });
const calls = Object.entries({ emit, sendMail });
const spoilCommit = (tx: any) => tx.query('INSERT INTO seats VALUES (1), (1)');

beforeAll(() => fixture.database.query('CREATE TABLE seats (number int UNIQUE INITIALLY DEFERRED)'));

function subscribe({ dataSource: { subscribers } }: Shop, subscriber: EntitySubscriberInterface): void {
  subscribers.push(subscriber);
  fixture.onCleanup(() => void subscribers.splice(subscribers.indexOf(subscriber), 1));
}

/** Resolves just before or after the next COMMIT or ROLLBACK. TypeORM then waits for one turn of the event loop. */
function nextEnd(shop: Shop, moment: 'before' | 'after' = 'before'): Promise<unknown> {
  const ending = gate();
  const hook = () => (ending.open(), new Promise(setImmediate));
  subscribe(shop, { [`${moment}TransactionCommit`]: hook, [`${moment}TransactionRollback`]: hook });
  return ending.passed;
}

/** Opens a transaction whose callback starts `late` for its end, and then runs `work`. */
async function withLateCall(shop: Shop, open: (work: Work) => Promise<unknown>, late: () => any, work?: Work) {
  let call!: Promise<unknown>;
  const request = await outcomeOf(
    open(async (tx) => {
      call = outcomeOf(nextEnd(shop).then(late));
      await work?.(tx);
    }),
  );
  return { request, call: await call };
}

describe('in dataSource.transaction', () => {
  const shop = fixture.share(() => fixture.start('TypeORM', quiet));
  const direct = (work: Work) => shop().dataSource.transaction(work);

  describe.each(calls)('%s', (_, call) => {
    const late = () => call(shop(), 'late');

    it('stores nothing if another item of Promise.all has thrown, resolves, and is logged', async () => {
      const items: Promise<unknown>[] = [];
      const ship = async (tx: any, item: string) => {
        await write(tx, item);
        await (item === 'a' ? undo() : call(shop(), item));
      };
      shop().log.length = 0;

      const request = direct((tx) => {
        items.push(...['a', 'b', 'c', 'd'].map((item) => ship(tx, item)));
        return Promise.all(items);
      });

      await expect(request).rejects.toThrow(Undone);
      await Promise.all(items.slice(1));
      expect(await fixture.names()).toEqual([]);
      expect(shop().log.filter((line) => /rolled back.*recorder\.outside/.test(line))).toHaveLength(3);
    });

    it('is stored if it comes during the commit', async () => {
      expect(await withLateCall(shop(), direct, late)).toEqual({ request: 'resolved', call: 'resolved' });
      expect(await fixture.names()).toEqual(['late']);
    });

    it.each<[string, Work]>([
      ['fails', spoilCommit],
      ['becomes a rollback, because of a swallowed error', (tx) => outcomeOf(tx.query('SELECT 1 / 0'))],
    ])('stores nothing if the COMMIT %s', async (__, work) => {
      expect(await withLateCall(shop(), direct, late, work)).toMatchObject({ call: 'resolved' });
      expect(await fixture.names()).toEqual([]);
    });

    it('stores nothing during the rollback of a nested transaction, although the outer one commits', async () => {
      await direct((tx) => withLateCall(shop(), (work) => tx.transaction(work), late, undo));
      await shop().recorder.transaction(() => withLateCall(shop(), direct, late, undo));

      expect(await fixture.names()).toEqual([]);
    });

    it('shares the outcome of the outer transaction during the release of a savepoint', async () => {
      const nested = (tx: any, name: string) =>
        withLateCall(
          shop(),
          (work) => tx.transaction(work),
          () => call(shop(), name),
        );

      await direct((tx) => nested(tx, 'kept'));
      await outcomeOf(direct((tx) => nested(tx, 'undone').then(undo)));

      expect(await fixture.names()).toEqual(['kept']);
    });

    it('survives the rollback in recorder.outside', async () => {
      await withLateCall(shop(), direct, () => shop().recorder.outside(late), undo);

      expect(await fixture.names()).toEqual(['late']);
    });

    it('can be awaited by a subscriber after the commit', async () => {
      const committed = gate();

      await direct(async () => {
        const listener = committed.passed.then(late);
        const hook = jest.fn().mockImplementationOnce(() => (committed.open(), listener));
        subscribe(shop(), { afterTransactionCommit: hook });
      });

      expect(await fixture.names()).toEqual(['late']);
    });
  });

  it('recorder.transaction runs after the commit, and rejects during the rollback', async () => {
    const late = (name: string) => () => shop().recorder.transaction((tx) => write(tx, name));

    const kept = await withLateCall(shop(), direct, late('kept'));
    const undone = await withLateCall(shop(), direct, late('undone'), undo);

    expect([kept.call, String(undone.call)]).toEqual(['resolved', expect.stringContaining('was rolled back')]);
    expect(await fixture.names()).toEqual(['kept']);
  });

  it('refuses a call after 10 s if a subscriber awaits it before the commit', async () => {
    const { setTimeout } = globalThis;
    const timers = jest.spyOn(globalThis, 'setTimeout');
    fixture.onCleanup(() => timers.mockRestore());
    const committing = gate();

    const request = direct(async () => {
      const listener = committing.passed.then(() => emit(shop(), 'late'));
      subscribe(shop(), { beforeTransactionCommit: () => (committing.open(), listener) });
      timers.mockImplementation((work, ms, ...rest) => setTimeout(work, ms === 10_000 ? 0 : ms, ...rest));
    });

    await expect(request).rejects.toThrow(/10 s.*hook/);
    expect(await fixture.names()).toEqual([]);
  });
});

describe.each(['typeorm-transactional', 'TypeORM with nestjs-cls'] as const)('with %s', (stack) => {
  const shop = fixture.share(() => fixture.start(stack, quiet));
  const isCls = stack !== 'typeorm-transactional';
  const host = () => shop().module.get<TransactionHost<any>>(TransactionHost);
  const method = (work: Work, propagation = Propagation.REQUIRED) =>
    isCls
      ? host().withTransaction(propagation as never, () => work(host().tx))
      : runInTransaction(() => work(shop().dataSource.manager), { propagation });
  const places = Object.entries({
    'the outermost method': (work: () => Promise<unknown>) => work(),
    'a nested method': (work: () => Promise<unknown>) => method(work),
    'a method two levels down': (work: () => Promise<unknown>) => method(() => method(work)),
  });

  describe.each([
    ['emit before the COMMIT or ROLLBACK', emit, 'before'],
    ['emit after it', emit, 'after'],
    ['sendMail after it', sendMail, 'after'],
  ] as const)('%s', (_, call, moment) => {
    it.each(places)('shares the outcome of the transaction in %s', async (__, inPlace) => {
      const outcomes: Promise<unknown>[] = [];

      for (const [name, end] of Object.entries({ kept: () => undefined, undone: undo, spoiled: spoilCommit })) {
        const request = method(async (tx) => {
          const ending = nextEnd(shop(), moment);
          outcomes.push(outcomeOf(inPlace(() => ending.then(() => call(shop(), name)))));
          await end(tx);
        });
        await outcomeOf(request);
        await Promise.all(outcomes);
      }

      expect(await Promise.all(outcomes)).toEqual(['resolved', 'resolved', 'resolved']);
      expect(await fixture.names()).toEqual(['kept']);
    });
  });

  it('stores the event of a subscriber that runs before the commit', async () => {
    const hook = jest.fn().mockImplementationOnce(() => emit(shop(), 'subscriber'));
    subscribe(shop(), { beforeTransactionCommit: hook });

    await method(() => method(async () => undefined));

    expect(await fixture.names()).toEqual(['subscriber']);
  });

  it('stores the event of a method that has left the transaction', async () => {
    let left!: Promise<unknown>;

    const request = method(() => {
      const ending = nextEnd(shop());
      left = method(() => ending.then(() => emit(shop(), 'left')), Propagation.NOT_SUPPORTED);
      return undo();
    });

    await expect(request).rejects.toThrow(Undone);
    await left;
    expect(await fixture.names()).toEqual(['left']);
  });
});

it.each(['TypeORM', 'Prisma'] as const)(
  "stores nothing for the other items of a Promise.all that fails in a channel's onFailed, on %s",
  async (stack) => {
    const items: Promise<unknown>[] = [];
    @DeliveryChannel({ name: 'refusing', maxAge: '1h' })
    class Refusing {
      deliveries = ({ type }: DeliveryEvent) => (type === 'refused' ? [{ destination: 'crm', payload: null }] : []);
      send = async () => failed('refused');
      async onFailed(_: unknown, tx: any): Promise<void> {
        if (items.length > 0) return;
        const failing = write(tx, 'a').then(undo);
        const nextTick = outcomeOf(failing).then(() => new Promise((resolve) => process.nextTick(resolve)));
        items.push(nextTick.then(() => emit(shop, 'undone')));
        await Promise.all([failing, ...items]);
      }
    }
    const shop: Shop = await fixture.start(stack, { run: ['refusing'], providers: [Refusing] });

    await shop.recorder.emit({ type: 'refused', payload: { name: 'cause' } });

    await fixture.reach(1, 'failed');
    await Promise.all(items);
    expect(await fixture.names()).toEqual(['cause']);
  },
);
