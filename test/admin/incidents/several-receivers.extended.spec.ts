import { deliveryEvent, failed } from 'nest-deliveries';
import { record } from '../../support/fixture';
import { SiteClient } from '../../support/forms/site-client';
import { bodyOf, type Form } from '../../support/forms/site-page';
import { handlerOf } from '../../support/handlers/handlers';
import { isLongRun } from '../../support/long-run';
import { run } from '../../support/operators/stage-commands';
import { keepTables } from '../support/kept-tables';
import { followNumbers, idsOn } from '../support/linked-numbers';
import { type ReceiverName, useSeveralReceivers } from '../support/several-receivers';
import { badges } from './support/now-page';

const booked = deliveryEvent<{ key: string }>('booked');
const paid = deliveryEvent<object>('paid');
const refunded = deliveryEvent<object>('refunded');
const site = useSeveralReceivers([
  handlerOf(booked, { name: 'ledger', orderingKey: ({ key }: { key: string }) => key }, async () => failed('refused')),
  handlerOf([paid, refunded] as never, { name: 'crm' }, async ({ isBroken }: { isBroken?: boolean }) => {
    if (isBroken) throw new TypeError('No amount');
  }),
]);
const { database, open, send, pass } = site;

beforeEach(async () => {
  await site.settle();
  const tables = ['deliveries', 'delivery_operations', 'delivery_outages', 'delivery_receivers', 'delivery_counts'];
  await database.truncate(tables.map((table) => `deliveries.${table}`).join());
});

/** Lets each receiver give up this many deliveries, and then come back after five minutes. */
async function outageOf(counts: Partial<Record<ReceiverName, number>>): Promise<void> {
  const receivers = Object.entries(counts) as [ReceiverName, number][];
  for (const [receiver, count] of receivers) await send(receiver, count, '410');
  await pass(5);
  for (const [receiver] of receivers) await send(receiver, 1, 'ok');
}

describe('a name that is a lane of one channel and the name of a receiver of another', () => {
  beforeEach(async () => {
    await send('letters/Initech', 2, '410');
    await send('partners/p-17', 8, '410');
  });

  it('makes the list ask which is meant, and act only on that one', async () => {
    const question = await open('messages?status=failed&lane=Initech');
    expect(question.text).toMatch(/Receiver must name one receiver/);
    expect((await question.follow(/^Initech of letters$/)).headline).toBe('2 failed deliveries');
    const list = await question.follow(/^Initech of partners$/);
    expect(list.headline).toBe('8 failed deliveries');
    await list.click('As fast as possible');
    expect(await site.app.operations.operationList()).toMatchObject([{ expected: 8 }]);
  });

  it('is refused by the API and the commands, unless they name the channel', async () => {
    const choices = /can mean "Initech" \(Initech\) of letters, "Initech" \(p-17\) of partners/;
    const { operations, nest, url } = site.app;
    await expect(operations.begin('retry', { lane: 'Initech' }, { actor: 'ada' })).rejects.toThrow(choices);
    const answer = await fetch(`${url}api/deliveries?lane=Initech`, { headers: { cookie: 'operator=ada' } });
    expect([answer.status, await answer.json()]).toMatchObject([400, { message: expect.stringMatching(choices) }]);
    const command = await run({ app: nest, logged: [] } as never, 'list', '--lane', 'Initech');
    expect(command).toMatchObject({ status: 400, text: expect.stringMatching(choices) });
    expect(await operations.count({ channel: 'partners', lane: 'Initech' })).toMatchObject({ count: 8 });
  });
});

it('selects only the channel of a named receiver, if another channel has a lane with its id', async () => {
  await send('partners/hooli-1', 1, '410');
  await send('letters/hooli-1', 2, '410');
  expect(await site.app.operations.count({ lane: 'Hooli' })).toMatchObject({ count: 1 });
});

it('counts for recovered receivers only their own failures', async () => {
  await send('letters/dead', 20, '410');
  await outageOf({ 'letters/acme': 3, 'letters/bolt': 4, 'letters/core': 4 });
  const counts = [...(await open('now')).text.matchAll(/(\d+) deliveries failed meanwhile/g)];
  expect(counts.reduce((sum, [, count]) => sum + Number(count), 0)).toBe(11);
});

it('does not deny that an outage gave up deliveries, after they were retried', async () => {
  await outageOf({ 'letters/acme': 3 });
  await (await open('now')).click('As fast as possible');
  await site.settle();
  const { text } = await open('receiver?channel=letters&lane=acme');
  expect(text).toContain('acme was down from');
  expect(text).not.toMatch(/No delivery was given up|3 deliveries failed/);
});

it('lists all outages that have just ended, the longest first', async () => {
  await send('parcels/long', 3, '503');
  await pass(300);
  await send('parcels/long', 1, 'ok');
  for (const lane of ['a', 'b', 'c', 'd']) await send(`letters/${lane}`, 3, '503');
  await pass(5);
  for (const lane of ['a', 'b', 'c', 'd']) await send(`letters/${lane}`, 1, 'ok');
  await site.app.operations.begin('send', { status: 'pending' }, { actor: 'ada' });
  await site.settle();
  const { text } = await open('now');
  const names = [...text.slice(text.indexOf('Outages')).matchAll(/(\w+) was down from/g)].map(([, name]) => name);
  expect([names[0], names.length]).toEqual(['long', 5]);
  expect(text).toContain('2 more');
});

it('names the selection of a result, and shows it only above lists that include it', async () => {
  await send('partners/hooli', 2, '410');
  await send('partners/initech', 3, '410');
  site.repairAll();
  await (await open('messages?status=failed&channel=partners&lane=hooli')).click('As fast as possible');
  await site.settle();
  for (const path of ['now', 'messages?channel=partners', 'messages?status=failed&lane=Hooli']) {
    expect((await open(path)).text).toMatch(/2 deliveries retried\..{0,45}Receiver: Hooli/);
  }
  for (const path of ['messages?channel=partners&lane=initech', 'failures?channel=letters', 'messages?error=503']) {
    expect((await open(path)).text).not.toContain('deliveries retried');
  }
});

it('does not present the list of all that matches as the deliveries that an operation has changed', async () => {
  await send('partners/hooli', 3, 'ok');
  await send('partners/hooli', 2, '410');
  site.repairAll();
  await (await open('messages?status=failed&channel=partners&lane=hooli')).click('As fast as possible');
  await site.settle();
  const page = await open('now');
  expect(page.text).toContain('2 deliveries retried. See what matches now');
  expect((await page.follow(/^See what matches now$/)).text).toContain('5 deliveries');
});

it('calls a handler a handler in the filter and in the selection of a result', async () => {
  await record(site.app.nest, booked({ key: 'a' }));
  await site.settle();
  const list = await open('messages?status=failed&channel=handlers&lane=ledger');
  expect(list.text).toContain('Handler ledger ×');
  expect((await list.click('As fast as possible')).text).toContain('Handler: ledger');
});

it('says that a rejection such as 400 does not hold the other deliveries back', async () => {
  await send('partners/hooli', 4, '400');
  const list = await open('messages?status=failed');
  for (const page of [list, await list.follow(/^See what this includes$/), await open('receiver?channel=partners')]) {
    expect(page.text).toContain('The rest follow once one has succeeded or was itself rejected, such as with 400.');
  }
  await list.click('As fast as possible');
  await site.settle();
  expect(await database.query('SELECT DISTINCT attempts FROM deliveries.deliveries')).toEqual([{ attempts: 2 }]);
});

it('does not call everything else fine while deliveries fail that are not stuck yet', async () => {
  const refunds = (count: number) => Array.from({ length: count }, () => refunded({ isBroken: true }));
  const recordAll = (...events: ReturnType<typeof paid>[]) => record(site.app.nest, ...events).then(site.settle);
  await recordAll(...refunds(1));
  await database.query('UPDATE deliveries.deliveries SET attempts = 3');
  await pass(5);
  await recordAll(paid({}));
  expect((await open('now')).heading).toContain('1 delivery is stuck; everything else is fine.');
  await recordAll(...refunds(9));
  await recordAll(paid({}));
  expect((await open('now')).heading).toMatch(/1 delivery is stuck\. (?!.*is fine)/);
});

it('labels red and amber warnings differently', async () => {
  await outageOf({ 'letters/acme': 3 });
  await send('parcels/bolt', 3, '503');
  await pass(5);
  expect(badges(await open('now')).slice(0, 2)).toEqual(['bad Warning', 'warn Follow up']);
});

it('says before and after the cancel of an ordered delivery what can be done with it', async () => {
  await record(site.app.nest, booked({ key: 'a' }));
  await site.settle();
  const page = await (await open('messages')).follow(/^booked$/);
  expect(page.heading).toContain('“Run again” can then queue its event behind the others.');
  expect((await page.click('Cancel it')).heading).toContain('Run again');
  expect((await open('log')).rows('Log')[0]).toMatch(/^Cancelled a delivery of (?!a handler)/);
});

it('gives an attempt the same duration in the timeline and in the details', async () => {
  await record(site.app.nest, booked({ key: 'b' }));
  await site.settle();
  await database.query(`UPDATE deliveries.delivery_attempts SET started_at = started_at - interval '5 s'`);
  const { text } = await (await open('messages')).follow(/^booked$/);
  expect(/refused after (.*? m?s)/.exec(text)![1]).toBe(/Took (.*? m?s)/.exec(text)![1]);
});

it('has exact numbers and bulk actions after overlapping outages in several channels', async () => {
  await send('letters/dead', 5, '410');
  await send('letters/picky', 4, '422');
  await send('parcels/', 3, '410');
  await send('partners/initech', 4, '503');
  await outageOf({ 'letters/acme': 3, 'letters/bolt': 4, 'letters/': 3 });
  await send('letters/picky', 1, 'ok');
  await send('letters/picky', 2, '422');
  await send('parcels/east', 3, '503');
  await outageOf({ 'partners/hooli': 6, 'letters/acme': 5, 'parcels/west': 3 });
  await send('letters/picky', 1, '422');
  await record(site.app.nest, refunded({ isBroken: true }), booked({ key: 'a' }));
  await site.settle();

  const numbers = await followNumbers(site.app.url, /lane=acme&status=failed$/);
  expect(numbers.filter(({ said, found }) => said !== found)).toEqual([]);
  expect(numbers.filter(({ where }) => /^now: .*from=/.test(where)).length).toBeGreaterThan(8);

  site.repairAll();
  const restore = await keepTables(database, site.app.nest);
  const sql = `
    SELECT id, status, attempts, id IN (SELECT unnest(ids) FROM deliveries.delivery_operation_parts) AS "isSelected"
      FROM deliveries.deliveries ORDER BY id`;
  const rows = () => database.query<{ id: string; status: string; attempts: number; isSelected: boolean }>(sql);
  const client = new SiteClient('operator=grace');
  const isBulk = ({ label }: Form): boolean => /^(As fast as possible|Retry \d+)$/.test(label);
  const paths = new Set(['now', ...numbers.map(({ where }) => where.split(': ')[0]!)]);
  const sent = new Set<string>();
  const inCi = /^(now|failures|receiver\?channel=letters(&lane=acme)?|handler\?name=ledger)$/;
  for (const path of [...paths].filter((each) => isLongRun || inCi.test(each))) {
    const { forms } = await client.open(new URL(path, site.app.url));
    for (const { action, fields } of forms.filter(isBulk)) {
      const query = bodyOf(fields);
      for (const name of ['token', 'once', 'back', 'kind', 'over', 'asOf']) query.delete(name);
      query.sort();
      if (sent.has(query.toString())) continue;
      sent.add(query.toString());
      // The catch-up after an earlier action can send a listed delivery at any time from here on.
      const atListing = await rows();
      const listed = await idsOn(await open(`messages?${query.toString()}`));
      // A failure that comes after the page was served is not on it.
      await send('letters/acme', 1, '410');
      site.repairAll();
      const before = (await rows()).map((row) => atListing.find(({ id }) => id === row.id) ?? row);
      await client.open(action, bodyOf(fields));
      await site.settle();
      // Workers catch up with a receiver that is back, so other pending deliveries may get an attempt too.
      const changed = (await rows())
        .filter(({ attempts }, nth) => attempts > before[nth]!.attempts)
        .filter(
          ({ id, isSelected }) =>
            isSelected || listed.includes(id) || before.find((row) => row.id === id)!.status === 'failed',
        )
        .map(({ id }) => id);
      expect([path, query.toString(), changed]).toEqual([path, query.toString(), listed.toSorted()]);
      await restore();
    }
  }
  expect(sent.size).toBeGreaterThan(9);
}, 300_000);
