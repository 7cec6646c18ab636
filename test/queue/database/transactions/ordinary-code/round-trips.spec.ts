import { Client } from 'pg';
import { handlerOf, orderPaid } from '../../../../support/handlers/handlers';
import { letterTo, type Shop, useShops } from './shop';

const fixture = useShops();
afterEach(() => jest.restoreAllMocks());

const calls = {
  emit: ({ recorder }: Shop) => recorder.emit({ type: 'noted' }),
  'emit with a key': ({ recorder }: Shop) => recorder.emit(orderPaid({ orderId: '1' })),
  sendMail: ({ queue }: Shop) => queue.sendMail(letterTo('ada')),
};

it.each([
  ['TypeORM', { emit: 1, 'emit with a key': 3, sendMail: 1 }],
  ['Prisma', { emit: 1, 'emit with a key': 5, sendMail: 4 }],
] as const)('counts the round trips of the calls that commit by themselves, on %s', async (stack, expected) => {
  const providers = [handlerOf(orderPaid, { name: 'crm', orderingKey: () => 'one' }, async () => undefined)];
  const shop = await fixture.start(stack, { run: [], max: 1, providers });
  const query = jest.spyOn(Client.prototype, 'query');
  const isOfCaller = ({ connectionParameters }: any) =>
    [undefined, 'nest-deliveries transactions'].includes(connectionParameters.application_name);
  const counts: Record<string, number> = {};

  for (const [name, call] of Object.entries(calls)) {
    await call(shop);
    query.mockClear();
    await call(shop);
    counts[name] = query.mock.contexts.filter(isOfCaller).length;
  }

  expect(counts).toEqual(expected);
});

describe('after a recorder.transaction', () => {
  it.each(['TypeORM', 'typeorm-transactional', 'TypeORM with nestjs-cls'] as const)(
    'a call that commits by itself still takes one round trip, on %s',
    async (stack) => {
      const shop = await fixture.start(stack, { run: [], max: 1 });
      await shop.recorder.transaction(() => calls.sendMail(shop));
      const client = await shop.dataSource.transaction((tx) => tx.queryRunner!.connect());
      const query = jest.spyOn(client, 'query');

      await calls.sendMail(shop);
      await calls.emit(shop);

      expect(query).toHaveBeenCalledTimes(2);
    },
  );

  it.each(['before', 'after'])("the application's wrapper from %s it still sees a transaction", async (order) => {
    const shop = await fixture.start('TypeORM', { run: [] });
    const transact = () => shop.recorder.transaction(async () => undefined);
    if (order === 'after') await transact();
    const create = shop.dataSource.createQueryRunner.bind(shop.dataSource);
    let startCount = 0;
    shop.dataSource.createQueryRunner = (mode) => {
      const runner = create(mode);
      const begin = runner.startTransaction.bind(runner);
      runner.startTransaction = (isolation) => ((startCount += 1), begin(isolation));
      return runner;
    };
    await transact();
    startCount = 0;

    await calls.sendMail(shop);

    expect(startCount).toBe(1);
  });
});

it("queues an email in TypeORM's transaction with one round trip", async () => {
  const { dataSource, queue } = await fixture.start('TypeORM', { run: [] });

  await dataSource.transaction(async (tx) => {
    await queue.sendMail(letterTo('ada'), { tx });
    const query = jest.spyOn(await tx.queryRunner!.connect(), 'query');

    await queue.sendMail(letterTo('bob'), { tx });
    await queue.sendMail(letterTo('eve'), { tx, group: 'newsletter' });

    expect(query).toHaveBeenCalledTimes(2);
  });
});

it("opens a transaction for an email that needs a setting of TypeORM's transactions", async () => {
  const { dataSource, queue } = await fixture.start('TypeORM', { run: [] });
  const alter = (change: string) => fixture.database.query(`ALTER TABLE deliveries.queued_emails ${change}`);
  await alter(`ADD CONSTRAINT tenant CHECK (current_setting('app.tenant')::integer = 7) NOT VALID`);
  fixture.onCleanup(() => alter('DROP CONSTRAINT tenant'));
  dataSource.subscribers.push({
    afterTransactionStart: ({ queryRunner }) => queryRunner.query('SET LOCAL app.tenant = 7'),
  });

  // The setting is unknown at first, and then empty.
  for (const name of ['ada', 'bob']) await queue.sendMail(letterTo(name));

  expect(await Promise.all(['deliveries.deliveries', 'deliveries.queued_emails'].map(fixture.count))).toEqual([2, 2]);
});
