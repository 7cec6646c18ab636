// A mail service reaches `sendMail` after a statement has failed, and before the rollback. If that call rejected while
// nothing awaits the service, Node would end the process. The request must fail all the same.
import { Client } from 'pg';
import { openTransaction } from '../../../../../libs/queue/src';
import { handlerOf, orderPaid } from '../../../../support/handlers/handlers';
import { until } from '../../../../support/until';
import { controlSendTimeout } from '../../../../support/waits';
import { outcomeOf, paid, undo, Undone } from '../support';
import { letterTo, transactions, useShops, write } from './shop';

const fixture = useShops();
const aborted = { code: '25P02' };
const fail = (tx: any) => outcomeOf(tx.query('SELECT 1 / 0'));

describe.each(['typeorm-transactional', 'nestjs-cls on TypeORM', 'a QueryRunner'] as const)('in %s', (kind) => {
  const { stack, joins, open } = transactions[kind];
  const shop = fixture.share(() => fixture.start(stack, { run: [] }));
  const send = (tx: any, options?: object) =>
    outcomeOf(shop().queue.sendMail(letterTo('ada'), { ...options, ...(!joins && { tx }) }));

  it.each([{}, { dedupeKey: 'alert' }])("drops an email with %j, and keeps the request's error", async (options) => {
    let email: unknown;

    const request = open(shop(), async (tx) => {
      await fail(tx);
      email = await send(tx, options);
      return undo();
    });

    await expect(request).rejects.toThrow(Undone);
    expect(email).toBe('resolved');
    expect(await fixture.count('deliveries.events')).toBe(0);
  });

  it.each([
    ['TypeORM', fail],
    ['its connection', (tx: any) => outcomeOf(openTransaction(tx).query('SELECT 1 / 0', []))],
  ])('rejects the commit after a statement on %s has failed, and not the next one', async (_, failStatement) => {
    let email: unknown;

    const request = open(shop(), async (tx) => {
      await failStatement(tx);
      email = await send(tx);
    });

    await expect(request).rejects.toMatchObject(aborted);
    expect(email).toBe('resolved');
    await open(shop(), send);
    expect(await fixture.count('deliveries.deliveries')).toBe(1);
  });
});

describe('in a transaction of the DataSource', () => {
  const shop = fixture.share(() => fixture.start('TypeORM', { run: [], max: 1 }));
  const send = (tx: any) => outcomeOf(shop().queue.sendMail(letterTo('ada'), { tx }));

  it('leaves no failed transaction in the pool if nothing rolls back after the rejected commit', async () => {
    const runner = shop().dataSource.createQueryRunner();
    await runner.startTransaction();
    await fail(runner);
    await send(runner);

    const commit = await outcomeOf(runner.commitTransaction());
    await runner.release();

    expect(commit).toMatchObject(aborted);
    expect(await shop().dataSource.query('SELECT 1 AS one')).toEqual([{ one: 1 }]);
  });

  it('fails only the nested transaction that had failed', async () => {
    let email: unknown;
    let nested: unknown;

    await shop().dataSource.transaction(async (tx) => {
      await write(tx, 'order');
      nested = await outcomeOf(tx.transaction(async (inner) => void (await fail(inner), (email = await send(inner)))));
      await send(tx);
    });

    expect([email, nested]).toMatchObject(['resolved', aborted]);
    expect(await Promise.all(['notes', 'deliveries.deliveries'].map(fixture.count))).toEqual([1, 1]);
  });

  it('rejects the email in a savepoint of plain SQL, because no later statement has to fail', async () => {
    let email: unknown;

    await shop().dataSource.transaction(async (tx) => {
      await tx.query('SAVEPOINT attempt');
      await fail(tx);
      email = await send(tx);
      await tx.query('ROLLBACK TO attempt');
    });

    expect(email).toMatchObject(aborted);
  });
});

it.each(['TypeORM', 'pg'] as const)('drops an email with the tx of recorder.transaction on %s', async (stack) => {
  const { recorder, queue } = await fixture.start(stack, { run: [] });
  let email: unknown;

  const request = recorder.transaction(async (tx) => {
    await fail(tx);
    email = await outcomeOf(queue.sendMail(letterTo('ada'), { tx }));
  });

  await expect(request).rejects.toMatchObject(aborted);
  expect(email).toBe('resolved');
});

it.each([true, false])('drops an email whose connection the rollback closes (passes tx: %s)', async (passesTx) => {
  const { recorder, queue } = await fixture.start('pg', { run: [] });
  let email: Promise<unknown> | undefined;

  const request = recorder.transaction(async (tx: any) => {
    email = outcomeOf(queue.sendMail(letterTo('ada'), passesTx ? { tx } : {}));
    await tx.query('SELECT 1 / 0');
  });

  await expect(request).rejects.toMatchObject({ code: '22012' });
  expect(await email).toBe('resolved');
  expect(await fixture.count('deliveries.events')).toBe(0);
});

// The handler is still running. If its call resolved, it would take its next step, and again in the retry.
it.each(['TypeORM', 'pg'] as const)('rejects the email of a handler that times out on %s', async (stack) => {
  let email: Promise<unknown> | undefined;
  const ship = handlerOf(orderPaid, { name: 'ship', transactional: true, sendTimeout: '1m', retry: ['1h'] }, () => {
    email = outcomeOf(queue.sendMail(letterTo('ada')));
    return email;
  });
  const { recorder, queue } = await fixture.start(stack, { providers: [ship] });
  const blocker = new Client(fixture.database.url);
  await blocker.connect();
  fixture.keep({ close: () => blocker.end() });
  await blocker.query('BEGIN; LOCK deliveries.queued_emails IN SHARE MODE');
  const timeOut = controlSendTimeout();
  await recorder.emit(paid);
  const waiting = `SELECT FROM pg_locks WHERE relation = 'deliveries.queued_emails'::regclass AND NOT granted`;
  await until('the email waits for the lock', async () => (await fixture.database.query(waiting)).length > 0);

  await timeOut();

  expect(await email).toMatchObject({ message: expect.stringMatching(/terminat/i) });
});
