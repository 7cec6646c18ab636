import { gaveUp, OrderedPurgeError } from 'nest-deliveries';
import { EmailQueue } from 'nest-deliveries/email';
import { received } from 'nest-deliveries/webhooks';
import { handlerOptions } from '../../../libs/handlers/src/handler.decorator';
import { laneSettingNames } from '../../../libs/queue/src';
import { tablesContaining } from '../../support/tables-containing';
import { until } from '../../support/until';
import { handlerOf } from '../../support/handlers/handlers';
import { address, keyMarker, marker, optionsByRow, person, tenantMarker, useShop } from './shop';

// Every way to record must work with every way to read, wait for, count and erase. Most rows have their handler's name.

const { fixture, state, ways, app, drain, cleanUp } = useShop();

type Row = keyof typeof ways;
type Column = 'waitFor' | 'eventProgress' | 'story' | 'purge' | 'forget' | 'replay' | 'gaveUp' | 'clean-up';
/** A test of what the manual says, or the reason why the pair is meaningless. */
type Cell = ((row: Row) => Promise<void>) | { readonly meaningless: string };

const tablesWith = (text: string) => tablesContaining(fixture.database, text);
const handlerNameOf = (row: Row) => (row === 'expiresAt' ? 'email-queue' : row);
const statusOf = (eventId: string, row: Row) => app().operations.waitFor(eventId, handlerNameOf(row), { timeout: 0 });
const purge = () => app().recorder.transaction((tx) => app().operations.purge(tx, 'handlers', { recipient: person }));
const forget = () => app().recorder.transaction((tx) => app().module.get(EmailQueue).forget(tx, address));
const counts = (some: object) => ({ pending: 0, succeeded: 0, skipped: 0, failed: 0, cancelled: 0, ...some });
/** How many payloads the handler of a row gets. */
const runsOf = (row: Row) => (row === 'batchSize' ? 2 : 1);

async function expectErased(...texts: string[]): Promise<void> {
  for (const text of texts) expect([text, await tablesWith(text)]).toEqual([text, []]);
}

/** Records work in each state in which it can be erased, and calls `erase` after each. */
async function inEachState(row: Row, erase: () => Promise<void>): Promise<void> {
  for (const status of ['pending', 'succeeded', 'failed']) {
    state.isFailing = status === 'failed';
    await ways[row]();
    if (status !== 'pending') await drain();
    expect(await tablesWith(marker)).toContain('events');
    await erase();
    // The statistics of a handler have its latest tenant, as erasing.md says.
    expect((await tablesWith(tenantMarker)).filter((name) => name !== 'delivery_receivers')).toEqual([]);
  }
}

async function replay(row: Row, again: boolean) {
  const { id } = await app().operations.replay({ handler: handlerNameOf(row), again }, { actor: 'ops' });
  await until(
    'the replay is done',
    async () => (await drain(), await app().operations.replayProgress(id)).status === 'done',
  );
  await drain();
  return await app().operations.replayProgress(id);
}

async function waitsForEnd(row: Row): Promise<void> {
  const eventId = await ways[row]();
  expect(await statusOf(eventId, row)).toMatchObject({ status: 'pending', attempts: 0 });
  await drain();
  const status = await app().operations.waitFor(eventId, row, { timeout: '1m' });
  expect(status).toMatchObject({ status: 'succeeded', attempts: 1, error: null });
}

async function countsOnce(row: Row): Promise<void> {
  const eventId = await ways[row]();
  const progress = () => app().operations.eventProgress(eventId, row);
  expect(await progress()).toEqual({ hasEnded: false, counts: { [row]: counts({ pending: 1 }) }, deleted: 0 });
  await drain();
  expect(await progress()).toEqual({ hasEnded: true, counts: { [row]: counts({ succeeded: 1 }) }, deleted: 0 });
}

/** The story has the event with these fields, and can be found by the name, or else by the id of the event. */
const tells =
  (fields: object, name?: string): Cell =>
  async (row) => {
    const eventId = await ways[row]();
    await drain();
    const { entries } = await app().operations.story(name ?? eventId);
    const usual = { deliveries: [{ status: 'succeeded' }], deleted: 0, omitted: 0 };
    expect(entries.find(({ id }) => id === eventId)).toMatchObject({ ...usual, ...fields });
  };
const toldBySubject = tells({ kind: 'recorded', subject: marker }, marker);

const leavesNothing: Cell = (row) =>
  inEachState(row, async () => {
    expect(await purge()).toBeGreaterThan(0);
    await expectErased(marker, keyMarker, person.customerId);
  });

/** The key of `latestOnly` stays until clean-up deletes it, as erasing.md says. */
async function leavesOnlyKey(row: Row): Promise<void> {
  await inEachState(row, async () => {
    await purge();
    await expectErased(marker, person.customerId);
    expect(await tablesWith(keyMarker)).toEqual(['delivery_orderings']);
  });
}

/** A purge refuses ordered deliveries. They stay until their retention ends, as erasing.md says. */
async function refusesToPurge(row: Row): Promise<void> {
  const eventId = await ways[row]();
  await expect(purge()).rejects.toThrow(OrderedPurgeError);
  await app().operations.cancel((await statusOf(eventId, row)).id, { actor: 'ops' });
  expect(await tablesWith(marker)).toContain('deliveries');
  await cleanUp();
  await expectErased(marker, person.customerId);
}

/** A subscribed delivery is erased when its worker prepares it, as erasing.md says. */
const erasesAtPreparation: Cell = (row) =>
  inEachState(row, async () => {
    const runsBefore = state.runs.length;
    await purge();
    await drain();
    expect(state.runs).toHaveLength(runsBefore);
    await expectErased(marker, keyMarker, person.customerId);
  });

/** A purge doesn't find a received message, whose body is encrypted until clean-up deletes it, as erasing.md says. */
async function keepsEncryptedBody(row: Row): Promise<void> {
  await ways[row]();
  expect(await purge()).toBe(0);
  expect(await fixture.database.query('SELECT FROM deliveries.webhook_inbox')).toHaveLength(1);
  await expectErased(marker, person.customerId);
}

async function forgetsEmailOfHandler(row: Row): Promise<void> {
  const inEmail = 'MARKER-IN-EMAIL';
  const emails = app().module.get(EmailQueue);
  state.alsoDo = () => emails.sendMail({ to: address, text: inEmail }, { data: inEmail });
  const eventId = await ways[row]();
  await drain();
  await drain();
  expect(await tablesWith(inEmail)).toContain('events');

  expect(await forget()).toBe(1);
  await expectErased(inEmail, address);
  expect(await statusOf(eventId, row)).toMatchObject({ status: 'succeeded' });
}

const forgetsEmail: Cell = (row) =>
  inEachState(row, async () => {
    expect(await forget()).toBeGreaterThan(0);
    await expectErased(marker, address, person.customerId);
    expect(await fixture.database.query('SELECT FROM deliveries.queued_emails')).toEqual([]);
  });

async function repeatsOnlyWithAgain(row: Row): Promise<void> {
  const eventId = await ways[row]();
  await drain();
  expect(await replay(row, false)).toMatchObject({ queued: 0 });
  expect(state.runs).toHaveLength(runsOf(row));
  await replay(row, true);
  expect(state.runs).toHaveLength(2 * runsOf(row));
  expect(await statusOf(eventId, row)).toMatchObject({ status: 'succeeded' });
  expect(await app().operations.eventProgress(eventId, row)).toMatchObject({ hasEnded: true, deleted: 0 });
}

const refusesReplay =
  (reason: RegExp): Cell =>
  async (row) => {
    await ways[row]();
    await drain();
    await expect(replay(row, true)).rejects.toThrow(reason);
    expect(state.runs).toHaveLength(1);
  };

async function neverSendsTwice(row: Row): Promise<void> {
  await ways[row]();
  await drain();
  await replay(row, true);
  expect(state.runs).toHaveLength(1);
}

async function reactsOnce(row: Row): Promise<void> {
  state.isFailing = true;
  const eventId = await ways[row]();
  await drain();
  const { id, status, payload } = await statusOf(eventId, row);
  expect(status).toBe('failed');
  expect(state.reactions).toHaveLength(runsOf(row));
  expect(state.reactions.filter(({ deliveryId }) => deliveryId === id)).toMatchObject([{ payload }]);
}

async function refusesReaction(row: Row): Promise<void> {
  const message = received('orders');
  const handlers = [handlerOf(message, { name: row }), handlerOf(gaveUp(message, row), { name: 'reaction' })];
  await expect(fixture.start(handlers)).rejects.toThrow(/gaveUp.*received/);
}

async function deletesAfterRetention(row: Row): Promise<void> {
  const eventId = await ways[row]();
  await app().cleaner.runOnce();
  await drain();
  await app().cleaner.runOnce();
  const { id, status } = await statusOf(eventId, row);
  expect(status).toBe('succeeded');

  await cleanUp();
  await expectErased(marker, keyMarker, person.customerId);
  await expect(app().operations.show(id)).rejects.toThrow('There is no delivery');
  await expect(app().operations.eventProgress(eventId, handlerNameOf(row))).rejects.toThrow('There is no event');
  expect(await fixture.database.query('SELECT FROM deliveries.webhook_inbox')).toEqual([]);
}

/** An expired email ends without a call of the mailer or a reaction, and `read` then returns these fields. */
const skipsWith =
  (read: (eventId: string, row: Row) => Promise<object>, fields: object): Cell =>
  async (row) => {
    state.isFailing = true;
    const eventId = await ways[row]();
    await drain();
    expect(await read(eventId, row)).toMatchObject(fields);
    expect([state.runs, state.reactions]).toEqual([[], []]);
  };
const skipsAsExpired = skipsWith(statusOf, { status: 'succeeded', error: 'email_expired' });

const usual: Record<Column, Cell> = {
  waitFor: waitsForEnd,
  eventProgress: countsOnce,
  story: toldBySubject,
  purge: leavesNothing,
  forget: forgetsEmailOfHandler,
  replay: repeatsOnlyWithAgain,
  gaveUp: reactsOnce,
  'clean-up': deletesAfterRetention,
};

const table: Record<Row, Record<Column, Cell>> = {
  plain: usual,
  orderingKey: { ...usual, purge: refusesToPurge },
  latestOnly: { ...usual, purge: leavesOnlyKey, replay: refusesReplay(/latestOnly/) },
  delay: usual,
  dedupeKey: {
    ...usual,
    story: tells({ deliveries: [], repeats: [{ name: 'dedupeKey', firstDeliveryId: expect.any(String) }] }, marker),
  },
  dedupeUntil: {
    ...usual,
    story: tells({ deliveries: [], repeats: [{ name: 'dedupeUntil', firstDeliveryId: expect.any(String) }] }, marker),
  },
  batchSize: usual,
  perSecondPerTenant: usual,
  subscription: { ...usual, purge: erasesAtPreparation },
  schedule: {
    ...usual,
    story: tells({}),
    purge: { meaningless: 'A tick is about no person, and its handler has no recipient' },
    replay: refusesReplay(/schedule/),
  },
  inbox: {
    ...usual,
    story: tells({ kind: 'received', sender: 'orders' }, 'message-1'),
    purge: keepsEncryptedBody,
    replay: refusesReplay(/inbox|received/),
    gaveUp: refusesReaction,
  },
  'email-queue': {
    ...usual,
    story: tells({ label: tenantMarker }),
    purge: { meaningless: "An email's recipient is a keyed hash, which only forget can compute" },
    forget: forgetsEmail,
    replay: neverSendsTwice,
  },
  expiresAt: {
    waitFor: skipsAsExpired,
    eventProgress: skipsWith((eventId) => app().operations.eventProgress(eventId, 'email-queue'), {
      hasEnded: true,
      counts: { 'email-queue': counts({ skipped: 1 }) },
    }),
    story: tells({ deliveries: [{ status: 'succeeded', lastError: 'email_expired' }] }),
    purge: { meaningless: 'As for any queued email' },
    forget: forgetsEmail,
    replay: skipsWith((_, row) => replay(row, true), { queued: 1 }),
    gaveUp: skipsAsExpired,
    'clean-up': deletesAfterRetention,
  },
};

describe.each(Object.keys(table) as Row[])('%s', (row) => {
  const cells = Object.entries(table[row]).flatMap(([column, cell]) =>
    'meaningless' in cell ? [] : [{ column, cell }],
  );
  it.each(cells)('works with $column', async ({ cell }) => {
    expect.hasAssertions();
    await cell(row);
  });
});

/** The options that only name a handler, or decide how its attempts run. No column reads or erases what they store. */
const aboutAttempts = [
  ...['name', 'module', 'transactional', 'isolation', 'batchRetries', 'lateAfter'],
  ...['perSecond', 'concurrency', 'globalConcurrency', 'sendTimeout', 'retry', 'maxAge'],
];

it('has a row for each handler option that changes what is recorded', () => {
  const inRows = Object.values(optionsByRow).flatMap((options) => Object.keys(options));
  const known = new Set([...inRows, ...aboutAttempts]);
  expect(known).toEqual(new Set([...Object.keys(handlerOptions), ...laneSettingNames]));
});
