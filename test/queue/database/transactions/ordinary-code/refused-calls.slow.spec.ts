// A call that a transaction awaits, but that can't join it, would survive its rollback.
import { EventEmitter } from 'node:events';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { TransactionHost } from '@nestjs-cls/transactional';
import { TransactionRequiredError } from 'nest-deliveries';
import type { EntitySubscriberInterface } from 'typeorm';
import { patiently } from '../../../../support/clients/table';
import { gate } from '../../../../support/until';
import { outcomeOf, undo, Undone } from '../support';
import { inRunner, letterTo, Note, type Shop, useShops, write } from './shop';

const fixture = useShops();
const quiet = { run: [] };

const calls = {
  'recorder.emit': ({ recorder }: Shop, name: string) => recorder.emit({ type: 'noted', payload: { name } }),
  sendMail: ({ queue }: Shop, name: string) => queue.sendMail(letterTo('ada'), { data: { name } }),
  'recorder.transaction': ({ recorder }: Shop, name: string) => recorder.transaction((tx) => write(tx, name)),
};

/** The ways in which a callback can await a call. */
const waysToAwait: ((call: () => Promise<unknown>) => Promise<unknown>)[] = [
  (call) => call(),
  async (call) => call(),
  async (call) => await nextTurn().then(call),
  async (call) => await Promise.all([call(), nextTurn()]),
];

const refusalOf = (name: string) => new RegExp(`^${name} at .*\\.spec\\.ts:\\d+.*\\btx\\b.*recorder\\.outside`);

describe.each(['Prisma', 'Prisma with nestjs-cls'] as const)('in prisma.$transaction, with %s', (stack) => {
  const shop = fixture.share(async () => {
    const environment = jest.replaceProperty(process.env, 'NODE_ENV', 'production');
    return await fixture.start(stack, quiet).finally(() => environment.restore());
  });
  const open = (work: (tx: any) => Promise<unknown>) => shop().prisma.$transaction(work, patiently);

  describe.each(Object.entries(calls))('%s', (name, call) => {
    it('is refused in production too, and the transaction stays usable', async () => {
      await open(async (tx) => {
        for (const awaitCall of waysToAwait) {
          let refusal: unknown;
          try {
            await awaitCall(() => call(shop(), 'refused'));
          } catch (error) {
            refusal = error;
          }
          expect(refusal).toBeInstanceOf(TransactionRequiredError);
          expect(refusal).toMatchObject({ message: expect.stringMatching(refusalOf(name)) });
        }
        await write(tx, 'order');
      });

      expect(await fixture.names()).toEqual(['order']);
    });

    it('commits by itself in recorder.outside, in a listener that nothing awaits, and after the end', async () => {
      const ended = gate();
      const floating: Promise<unknown>[] = [];
      const events = new EventEmitter().on('placed', () => void floating.push(call(shop(), 'listener')));

      const request = open(async () => {
        events.emit('placed');
        floating.push(ended.passed.then(() => call(shop(), 'late')));
        await shop().recorder.outside(() => call(shop(), 'outside'));
        await shop().recorder.outside(async () => await call(shop(), 'outside too'));
        await undo();
      });

      await expect(request).rejects.toThrow(Undone);
      ended.open();
      await Promise.all(floating);
      expect(await fixture.names()).toEqual(['late', 'listener', 'outside', 'outside too']);
    });
  });

  it('refuses a call in an extended client, and in a transaction that begins inside recorder.outside', async () => {
    const emit = () => calls['recorder.emit'](shop(), 'refused');
    const extended = shop().prisma.$extends({});

    await expect(extended.$transaction(emit, patiently)).rejects.toThrow(refusalOf('recorder.emit'));
    await expect(shop().recorder.outside(async () => await open(emit))).rejects.toThrow(refusalOf('recorder.emit'));
  });

  if (stack === 'Prisma') return;

  it('lets a call pass that has left the transaction with withoutTransaction', async () => {
    const host = shop().module.get(TransactionHost);
    const leave = (name: string) => host.withoutTransaction(() => calls.sendMail(shop(), name));

    await open(() => leave('a'));
    await host.withTransaction(patiently as never, () => leave('b'));
    await shop().recorder.transaction(() => leave('c'));

    expect(await fixture.names()).toEqual(['a', 'b', 'c']);
  });
});

it("leaves the call to the option transaction with standaloneCalls: 'transaction'", async () => {
  let current: unknown;
  const transaction = (run: (tx: any) => Promise<any>) => run(current);
  const shop = await fixture.start('Prisma', { ...quiet, transaction, standaloneCalls: 'transaction' });
  const signUp = (name: string, end: () => unknown) =>
    shop.prisma.$transaction(async (tx: unknown) => {
      current = tx;
      await calls.sendMail(shop, name);
      await end();
    }, patiently);

  await signUp('kept', nextTurn);
  await expect(signUp('undone', undo)).rejects.toThrow(Undone);

  expect(await fixture.names()).toEqual(['kept']);
});

describe('in an entity subscriber', () => {
  const shop = fixture.share(() => fixture.start('TypeORM', quiet));
  const notes = () => shop().dataSource.getRepository(Note);
  function subscribe(subscriber: EntitySubscriberInterface): void {
    shop().dataSource.subscribers.unshift(subscriber);
    fixture.onCleanup(() => void shop().dataSource.subscribers.shift());
  }

  describe.each(Object.entries(calls))('%s', (name, call) => {
    it('is refused inside save and remove, also on a QueryRunner', async () => {
      await notes().insert({ text: 'old' });
      const hook = () => call(shop(), 'refused');
      subscribe({ afterInsert: hook, beforeRemove: hook });

      await expect(notes().save({ text: 'new' })).rejects.toThrow(refusalOf(name));
      await expect(notes().remove({ text: 'old' })).rejects.toThrow(refusalOf(name));
      const onRunner = inRunner(shop().dataSource, ({ manager }) => manager.save(Note, { text: 'new' }));
      await expect(onRunner).rejects.toThrow(refusalOf(name));

      expect(await fixture.names()).toEqual(['old']);
    });

    it("commits by itself if the subscriber doesn't return its promise, or runs after the commit", async () => {
      let floating: Promise<unknown> | undefined;
      let hasCommitted = false;
      subscribe({
        afterInsert: () => void (floating = call(shop(), 'floating')),
        async afterTransactionCommit({ queryRunner }) {
          if (!queryRunner.data.isSave || hasCommitted) return;
          hasCommitted = true;
          await call(shop(), 'committed');
        },
      });

      await notes().save({ text: 'saved' }, { data: { isSave: true } });

      await floating;
      expect(await fixture.names()).toEqual(['committed', 'floating', 'saved']);
    });
  });

  it("joins dataSource.transaction, or the event's transaction if it passes that", async () => {
    subscribe({
      async afterInsert({ entity: { text }, queryRunner, manager }) {
        const tx = queryRunner.isTransactionActive && !text.startsWith('joined') ? manager : undefined;
        await shop().queue.sendMail(letterTo('ada'), { tx, data: { name: `${text}!` } });
        if (text.endsWith('undone')) await undo();
      },
    });

    await notes().insert({ text: 'inserted' });
    for (const text of ['saved', 'undone']) await outcomeOf(notes().save({ text }));
    for (const text of ['joined', 'joined undone']) {
      await outcomeOf(shop().dataSource.transaction((tx) => tx.save(Note, { text })));
    }

    expect(await fixture.names()).toEqual(['inserted', 'inserted!', 'joined', 'joined!', 'saved', 'saved!']);
  });
});
