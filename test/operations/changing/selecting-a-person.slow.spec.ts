import { deliveryEvent, InvalidRequestError, OrderedPurgeError } from 'nest-deliveries';
import { rarePolls } from '../../support/deliveries-app';
import { record, useApp } from '../../support/fixture';
import { handlerOf } from '../../support/handlers/handlers';

interface Reminder {
  readonly who: any;
  readonly key?: string;
}

const asked = deliveryEvent<Reminder>('reminder_asked');
const booked = deliveryEvent<Reminder>('booked');
const repeated = deliveryEvent<Reminder>('repeated');
const recipient = ({ who }: Reminder) => who;
const by = { actor: 'ada' };

const fixture = useApp({ database: 'shared' });
const handlers = [
  handlerOf(asked, { name: 'remind', recipient }),
  handlerOf(booked, { name: 'ledger', recipient, orderingKey: () => 'all' }),
  handlerOf(repeated, { name: 'once', recipient, dedupeKey: () => 'one' }),
];
const app = fixture.share(() => fixture.start(handlers, { ...rarePolls, workers: 0 }));
afterEach(() => fixture.database.truncate('deliveries.deliveries, deliveries.events, deliveries.delivery_purges'));

describe('a condition that is undefined', () => {
  it.each([
    ['cancel', 'customer'],
    ['cancel', 'ids'],
    ['send', 'lane'],
    ['retry', 'from'],
  ] as const)('is refused by a bulk %s, such as %s', async (kind, name) => {
    await record(app(), asked({ who: { customerId: 1 } }));
    const conditions = { channel: 'handlers', [name]: undefined };
    const refusal = new RegExp(`${name}.* must not be undefined`);
    await expect(app().operations.begin(kind, conditions, by)).rejects.toThrow(refusal);
    await expect(app().operations.preview(kind, conditions)).rejects.toThrow(refusal);
    expect(await app().operations.operationList()).toEqual([]);
    expect(await app().operations.count(conditions)).toMatchObject({ count: 1 });
  });

  it.each(['subject', 'eventId', 'from', 'until'])('is refused by a replay, such as %s', async (name) => {
    await record(app(), asked({ who: { customerId: 1 } }));
    const replay = app().operations.replay({ handler: 'remind', again: true, [name]: undefined }, by);
    await expect(replay).rejects.toThrow(new RegExp(`${name}.* must not be undefined`));
  });
});

describe('a purge', () => {
  const purge = (who: unknown) =>
    app().dataSource.transaction((tx) => app().operations.purge(tx, 'handlers', { recipient: who }));

  it.each([
    [{ id: 42 }, { id: '42' }],
    [{ id: '42' }, { id: 42 }],
    [42, '42'],
    [
      { shop: '7', id: 42, name: 'a "b" \\' },
      { shop: 7, id: '42', name: 'a "b" \\' },
    ],
    [{ users: [{ id: -1.5 }, { id: 3 }] }, { users: [{ id: '-1.5' }] }],
  ])('finds %j by %j', async (stored, given) => {
    await record(app(), asked({ who: stored }), asked({ who: given }), asked({ who: { id: 43 } }));
    expect(await purge(given)).toBe(2);
    expect(await fixture.rows()).toMatchObject([{ recipient: { id: 43 } }]);
  });

  it('takes no other text for a number', async () => {
    await record(app(), ...[42, 1000, 0, 700000000000000100].map((id) => asked({ who: { id } })));
    for (const id of ['042', ' 42', '42.0', '1e3', '', '-0', '700000000000000101']) expect(await purge({ id })).toBe(0);
  });

  it('deletes nothing if an ordered delivery has the other spelling', async () => {
    await record(app(), asked({ who: { id: '42' } }), booked({ who: { id: 42 } }));
    await expect(purge({ id: '42' })).rejects.toThrow(OrderedPurgeError);
    expect(await fixture.rows()).toHaveLength(2);
  });

  it('empties the event of a repeat with the other spelling', async () => {
    await record(app(), repeated({ who: { id: 42 } }));
    await record(app(), repeated({ who: { id: 42 } }));
    await purge({ id: '42' });
    expect(await fixture.database.query("SELECT FROM deliveries.events WHERE payload::text LIKE '%42%'")).toEqual([]);
  });

  it("reaches a subscriber's backlog with the other spelling", async () => {
    const joined = deliveryEvent<Reminder>('joined');
    const ran: unknown[] = [];
    const welcome = handlerOf(joined, { name: 'welcome', recipient }, ({ who }) => void ran.push(who));
    const startWorker = () => fixture.start([welcome], { handlers: { subscribe: true } });
    await (await startWorker()).close();
    await record(app(), joined({ who: { id: 42 } }), joined({ who: { id: 43 } }));
    await purge({ id: '42' });
    await startWorker();
    await fixture.ended();
    expect(ran).toEqual([{ id: 43 }]);
  });

  it('refuses a recipient with more numbers than it can spell', async () => {
    await expect(purge({ ids: [1, 2, 3, 4, 5, 6, 7, 8, 9] })).rejects.toThrow(InvalidRequestError);
  });
});
