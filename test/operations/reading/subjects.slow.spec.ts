// An event has up to five subjects. Each has its story, and selects deliveries in lists, counts and bulk actions.
import { type DeliveryFilter, deliveryEvent, failed, gaveUp } from 'nest-deliveries';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import { DeliveryFinder } from '../../../libs/operations/src';
import { record, useApp } from '../../support/fixture';
import { handlerOf } from '../../support/handlers/handlers';
import { runCommand } from '../../support/operators/commands';

interface Transfer {
  readonly person: number;
  readonly payment: number;
  readonly fails?: boolean;
}

const transferAsked = deliveryEvent<Transfer>('transfer_asked', {
  subject: ({ person, payment }) => [`person:${person}`, `payment:${payment}`],
});
const transferMade = deliveryEvent('transfer_made');
const synced = deliveryEvent<{ tenant: string; key: string }>('synced');

const fixture = useApp({ database: 'shared' });
const { database } = fixture;
const handlers = [
  handlerOf(transferAsked, { name: 'transfer', recipient: ({ person }) => ({ person }) }, async ({ fails }) => {
    if (fails) return failed('refused');
    return void (await app().recorder.emit(transferMade()));
  }),
  handlerOf(transferMade, { name: 'ledger' }, () => undefined),
  handlerOf(gaveUp(transferAsked, 'transfer'), { name: 'apology' }, () => undefined),
  handlerOf(synced, { name: 'sync', tenant: ({ tenant }) => tenant, orderingKey: ({ key }) => key }, () => undefined),
];
const app: () => Awaited<ReturnType<typeof fixture.start>> = fixture.share(() =>
  fixture.start(handlers, { imports: [DeliveriesTestingModule] }),
);
const operations = () => app().operations;
const tester = () => app().module.get(DeliveriesTester);
afterEach(() => tester().reset());

const count = async (filter: DeliveryFilter) => (await operations().count(filter)).count;
const storedSubjects = async () =>
  (await database.query<{ name: string }>('SELECT name FROM deliveries.delivery_subjects ORDER BY name')).map(
    ({ name }) => name,
  );
const askTransfers = () =>
  record(
    app(),
    transferAsked({ person: 1, payment: 3 }),
    transferAsked({ person: 2, payment: 3, fails: true }),
    transferAsked({ person: 1, payment: 4 }),
  );

describe('recording', () => {
  it.each([
    [
      ['a', 'b', 'a', 7, '7'],
      ['7', 'a', 'b'],
    ],
    [[null, '', 'a', undefined], ['a']],
    [[], []],
    [
      ['a', 'b', 'c', 'd', 'e', 'e'],
      ['a', 'b', 'c', 'd', 'e'],
    ],
  ])('stores the subjects %j as %j', async (subject, expected) => {
    await record(app(), transferMade(undefined, { subject }));

    expect(await storedSubjects()).toEqual(expected);
    for (const name of expected) expect(await count({ subject: name })).toBe(1);
  });

  it.each([
    [['a', 'b', 'c', 'd', 'e', 'f'], 'event.subject must have at most 5 different subjects; got 6'],
    [['a', ['b']], 'event.subject[1] must be text or a number; got object'],
  ])('refuses the subjects %j, and leaves the transaction usable', async (subject, message) => {
    await app().recorder.transaction(async (tx) => {
      const event = transferMade(undefined, { subject: subject as string[] });
      await expect(app().recorder.record(tx, event)).rejects.toThrow(message);
      await app().recorder.record(tx, transferMade(undefined, { subject: 'next' }));
    });

    expect(await storedSubjects()).toEqual(['next']);
  });
});

describe('the filter subject', () => {
  it('selects the deliveries of events with exactly that subject, and not what their handlers have recorded', async () => {
    await askTransfers();
    expect(await count({ subject: 'payment:3', status: 'pending' })).toBe(2);
    await tester().drain();

    expect(await count({ handler: 'ledger' })).toBe(2);
    expect(await count({ subject: 'person:1' })).toBe(2);
    expect(await count({ subject: 'payment:3', handler: 'transfer' })).toBe(2);
    expect(await count({ subject: 'payment:3', status: 'failed' })).toBe(1);
    for (const subject of ['payment', 'payment:5', '']) {
      expect(await operations().list({ subject })).toMatchObject({ deliveries: [] });
      expect(await count({ subject })).toBe(0);
    }
  });

  it('gives a reaction all subjects of its cause', async () => {
    await askTransfers();
    await tester().drain();

    for (const subject of ['person:2', 'payment:3']) expect(await count({ subject, handler: 'apology' })).toBe(1);
  });

  it('combines with ids, an event and a customer', async () => {
    await askTransfers();
    const { deliveries } = await operations().list({});

    expect(await count({ subject: 'payment:3', ids: deliveries.map(({ id }) => id) })).toBe(2);
    expect(await count({ subject: 'payment:3', customer: '1' })).toBe(1);
    const ofEvents = await Promise.all(deliveries.map(({ eventId }) => count({ subject: 'payment:4', eventId })));
    expect(ofEvents.toSorted((a, b) => a - b)).toEqual([0, 0, 1]);
  });

  it('takes a number and a subject of any length, and ignores an equal ordering key', async () => {
    const long = 'x'.repeat(3_000);
    await record(app(), transferMade(undefined, { subject: [42, long] }), synced({ tenant: 'acme', key: '42' }));

    expect((await operations().list({ subject: 42 as never })).deliveries).toMatchObject([{ handler: 'ledger' }]);
    expect(await count({ subject: long })).toBe(1);
  });

  it('lists newest first, page by page, also if the last delivery of a page is deleted', async () => {
    await record(app(), ...[1, 2, 3, 4, 5].map((person) => transferAsked({ person, payment: 3 })));
    const subjects: unknown[] = [];
    let after: string | undefined;
    do {
      const page = await operations().list({ subject: 'payment:3', limit: 2, after });
      subjects.push(...page.deliveries.map(({ subject }) => subject));
      await database.query('DELETE FROM deliveries.deliveries WHERE id = $1', [page.deliveries.at(-1)!.id]);
      after = page.next;
    } while (after !== undefined);

    expect(subjects).toEqual([5, 4, 3, 2, 1].map((person) => `person:${person}`));
  });

  it('previews and cancels only the deliveries of the subject', async () => {
    await askTransfers();
    const conditions = { subject: 'payment:3', status: 'pending' } as const;

    expect(await operations().preview('cancel', conditions)).toMatchObject({ count: 2 });
    const begun = await operations().begin('cancel', conditions, { actor: 'ada', startIn: 0 });
    await fixture.reach(2, 'cancelled');
    await tester().drain();

    expect(begun).toMatchObject({ expected: 2, conditions });
    expect(await count({ status: 'cancelled' })).toBe(2);
    expect(await count({ subject: 'payment:4', status: 'succeeded' })).toBe(1);
  });

  it('lists scheduled deliveries soonest first', async () => {
    await askTransfers();
    const later = `now() + (payload->>'person')::integer * interval '1 hour'`;
    await database.query(`UPDATE deliveries.deliveries SET due_at = ${later}, waiting_since = ${later}`);

    const { deliveries } = await operations().list({ subject: 'payment:3', state: 'scheduled' });

    expect(deliveries.map(({ subject }) => subject)).toEqual(['person:1', 'person:2']);
  });

  it('counts by state for the tabs of a list', async () => {
    await askTransfers();
    await tester().drain();
    await record(app(), transferAsked({ person: 5, payment: 3 }));

    const counts = await app().module.get(DeliveryFinder).countByState({ subject: 'payment:3', handler: 'transfer' });

    const one = { count: 1, capped: false };
    expect(counts).toMatchObject({ due: one, failed: one, succeeded: one, cancelled: { count: 0, capped: false } });
  });
});

describe('a further subject', () => {
  it('has a story with its progress, and is found by a search', async () => {
    await askTransfers();
    await tester().drain();
    await record(app(), transferAsked({ person: 5, payment: 3 }));

    const story = await operations().story('payment:3');

    expect(story).toMatchObject({ matched: 'subject', counts: { pending: 1, failed: 1, succeeded: 2, cancelled: 0 } });
    expect(
      story.entries.map(({ deliveries, deleted }) => `${deliveries[0]?.receiver.name} ${deleted}`).toSorted(),
    ).toEqual(['apology', 'ledger', 'transfer', 'transfer', 'transfer'].map((name) => `${name} 0`));
    expect(story.entries[0]).toMatchObject({ subject: 'person:1', furtherSubjects: ['payment:3'] });
    expect((await runCommand(['story', 'person:2'], database.url)).stdout).toContain('transfer_asked (payment:3)');
    expect(await operations().search('payment:4')).toMatchObject([{ kind: 'message', matched: 'subject' }]);
  });

  it('selects the events of a replay', async () => {
    await askTransfers();
    await tester().drain();

    const preview = await operations().previewReplay({ handler: 'transfer', subject: 'payment:4', again: true });

    expect(preview).toMatchObject({ count: 1 });
  });

  it('stays until the last delivery of its event is deleted', async () => {
    await record(app(), transferMade(undefined, { subject: ['a', 'b', 'c', 'd', 'e'] }));
    const noteRemoval = `INSERT INTO deliveries.delivery_removals (event_id, removed_at) SELECT id, now() FROM deliveries.events`;

    await database.query(noteRemoval);
    expect(await storedSubjects()).toHaveLength(5);

    await tester().drain();
    await database.query(`UPDATE deliveries.deliveries SET settled_at = now() - interval '1 year'`);
    await app().cleaner.runOnce();
    expect(await storedSubjects()).toEqual([]);
  });

  it('is removed by a purge', async () => {
    await askTransfers();

    await app().recorder.transaction((tx) => operations().purge(tx, 'handlers', { recipient: { person: 1 } }));

    expect(await storedSubjects()).toEqual(['payment:3', 'person:2']);
  });
});

describe('the filter tenant', () => {
  it('selects the deliveries with that tenant, also if it is their ordering key or a subject', async () => {
    await record(
      app(),
      synced({ tenant: 'acme', key: 'one' }),
      synced({ tenant: 'acme', key: 'acme' }),
      synced({ tenant: 'acme', key: 'two' }, { subject: 'acme' }),
      synced({ tenant: 'acme', key: 'three' }, { subject: ['other', 'acme'] }),
      synced({ tenant: 'hooli', key: 'acme' }, { subject: 'acme' }),
    );

    expect(await count({ customer: 'acme' })).toBe(4);
    expect(await count({ tenant: 'acme' })).toBe(4);
    expect((await operations().list({ tenant: 'acme' })).deliveries).toHaveLength(4);
    expect(await count({ tenant: 'acme', subject: 'acme' })).toBe(2);
    expect(await count({ tenant: 'hooli', customer: 'acme' })).toBe(0);
    expect(await operations().preview('cancel', { tenant: 'hooli' })).toMatchObject({ count: 1 });
  });

  it('is found by a search for the customer, also if it is a subject', async () => {
    await record(app(), synced({ tenant: 'acme', key: 'one' }, { subject: 'acme' }));

    expect(await operations().search('acme', { recipients: true })).toContainEqual(
      expect.objectContaining({ kind: 'customer' }),
    );
  });

  it('ignores recipients', async () => {
    await askTransfers();

    expect([await count({ customer: '1' }), await count({ tenant: '1' })]).toEqual([2, 0]);
  });

  it('is refused for a channel without handlers', async () => {
    await expect(count({ channel: 'webhooks', tenant: 'acme' })).rejects.toThrow('a channel that has no handlers');
  });
});
