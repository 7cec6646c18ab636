import { DeliveryCleaner } from 'nest-deliveries';
import { Client } from 'pg';
import { readyInKey } from '../../../../libs/queue/src/workers/claim/ready.sql';
import { useApp } from '../../../support/fixture';
import { gate, until } from '../../../support/until';
import { type Customer, SenderApp } from '../../../support/webhooks/sender-app';
import { inTransaction, messageOf, nameOf, namesAt, publish, reject } from '../../../support/webhooks/ordered-messages';
import { isLongRun } from '../../../support/long-run';

const { database, keep } = useApp({ database: 'shared' });
let sender: SenderApp;
let shop: Customer;

beforeAll(async () => {
  const webhooks = { retry: ['1h'], sendTimeout: '2m', lease: '3m' } as const;
  sender = keep(await SenderApp.start(database.url, { workers: true, deliveries: { channels: { webhooks } } }));
});

beforeEach(async () => (shop = await sender.customer({ ordered: true })));
afterEach(() => sender.webhooks.forget(shop.tenant), 60_000);

/** More than the 1,000 keys that one scan looks at. */
const subjectCount = isLongRun ? 10_000 : 1_200;

const publishToEach = (subjects: number, number: number) =>
  inTransaction(sender, (tx) =>
    sender.webhooks.publish(
      tx,
      Array.from({ length: subjects }, (_, n) => messageOf(shop.tenant, `order_${n}_${number}`)),
    ),
  );

/** Waits until scans and polls have no key to read. */
const nothingToScan = () =>
  until(
    'all that waits is asleep',
    async () => (await database.query(`SELECT FROM deliveries.deliveries d WHERE ${readyInKey} LIMIT 1`)).length === 0,
    120_000,
  );

async function othersGetTheirs(): Promise<void> {
  for (const other of [await sender.customer({ ordered: true }), await sender.customer()]) {
    await publish(sender, other, 'a1', 'a2', 'a3');
    await until('the other customer has all', () => other.receiver.arrivals.length === 3);
  }
}

it(`other customers get their messages while an endpoint with ${subjectCount} subjects hangs`, async () => {
  const answers = gate();
  shop.receiver.answer(() => answers.passed.then(() => 204));
  await publishToEach(subjectCount, 1);
  await until('its requests hang', () => shop.receiver.arrivals.length > 0);
  await othersGetTheirs();
  expect(shop.receiver.arrivals.length).toBeLessThan(100);
  answers.open();
}, 180_000);

it(`workers stop reading ${subjectCount} blocked subjects, and each goes on when it is skipped`, async () => {
  await sender.operations.pause({ channel: 'webhooks' }, { actor: 'ada' });
  const firsts = await publishToEach(subjectCount, 1);
  await database.query(
    `UPDATE deliveries.deliveries SET status = 'failed', attempts = 1, last_error = '500', settled_at = now() WHERE tenant = $1`,
    [shop.tenant],
  );
  await publishToEach(subjectCount, 2);
  await sender.operations.resume({ channel: 'webhooks' }, { actor: 'ada' });
  await nothingToScan();
  await othersGetTheirs();
  await shop.own.skip(firsts[7]!.id!, shop.id);
  await until('the next one arrives', () => shop.receiver.arrivals.length > 0);
  expect(namesAt(shop.receiver)).toEqual(['order_7_2']);
}, 240_000);

describe('what sleeps behind a message is sent when', () => {
  let ids: string[];

  beforeEach(async () => {
    reject(shop, 'a1');
    ids = await publish(sender, shop, 'a1', 'a2', 'a3', 'a4');
    await nothingToScan();
    reject(shop);
  });

  /** The next messages after the first attempt. */
  const next = async (count: number) => {
    await until('they have arrived', () => shop.receiver.arrivals.length > count);
    return namesAt(shop.receiver).slice(1);
  };
  const deliveryOf = (message: string) => message.slice('msg_'.length);

  it.each<[string, () => Promise<unknown>]>([
    ['its retry is accepted', () => sender.tester.clock.advance('2h')],
    ['it is resent', () => shop.own.resend(ids[0]!, shop.id)],
    ['the endpoint is repaired', () => shop.own.enable(shop.id)],
    ['the customer recovers', () => shop.own.recover(shop.id)],
  ])('%s', async (_, act) => {
    await act();
    expect(await next(4)).toEqual(['a1', 'a2', 'a3', 'a4']);
  });

  it.each<[string, () => Promise<unknown>]>([
    ['an operator cancels it', () => sender.operations.cancel(uuid(deliveryOf(ids[0]!)), { actor: 'ada' })],
    [
      'it is deleted by hand',
      () => database.query('DELETE FROM deliveries.deliveries WHERE id = $1', [deliveryOf(ids[0]!)]),
    ],
    [
      'clean-up deletes it',
      async () => {
        await database.query(
          `UPDATE deliveries.deliveries SET status = 'failed', settled_at = now() - interval '31 days' WHERE id = $1`,
          [deliveryOf(ids[0]!)],
        );
        await sender.app.get(DeliveryCleaner).runOnce();
      },
    ],
  ])('%s', async (_, act) => {
    await act();
    expect(await next(3)).toEqual(['a2', 'a3', 'a4']);
  });

  it('order is turned off', async () => {
    await shop.own.update(shop.id, { ordered: false });
    await until('all have arrived', () => shop.receiver.arrivals.length === 4);
    expect(namesAt(shop.receiver).toSorted()).toEqual(['a1', 'a2', 'a3', 'a4']);
  });

  it('the next one has blocked it too', async () => {
    shop.receiver.answer((arrival) => (nameOf(arrival) === 'a2' ? 500 : 204));
    await shop.own.skip(ids[0]!, shop.id);
    expect(await next(1)).toEqual(['a2']);
    await nothingToScan();
    await shop.own.skip(ids[1]!, shop.id);
    expect(await next(3)).toEqual(['a2', 'a3', 'a4']);
  });

  it.each([1, 3])('the customer skips it while %i behind it are locked', async (count) => {
    const locker = new Client(database.url);
    await locker.connect();
    await locker.query('BEGIN');
    const locked = ids.slice(1, 1 + count).map(deliveryOf);
    await locker.query('SELECT FROM deliveries.deliveries WHERE id = ANY ($1) FOR UPDATE', [locked]);
    const skipping = shop.own.skip(ids[0]!, shop.id);
    const waiting = `SELECT FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'`;
    if (count === 1) await skipping;
    else await until('it waits for the lock', async () => (await database.query(waiting)).length);
    await locker.end();
    await skipping;
    expect(await next(3)).toEqual(['a2', 'a3', 'a4']);
  });
});

const uuid = (hex: string): string => hex.replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-');
