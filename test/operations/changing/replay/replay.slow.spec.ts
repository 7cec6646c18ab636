import { DeliveryDrainer, deliveryEvent, failed, InvalidRequestError } from 'nest-deliveries';
import { handlerOf, orders } from '../../../support/handlers/handlers';
import { record } from '../../../support/fixture';
import { gate, until } from '../../../support/until';
import { by, changed, changes, upTo, useReplays } from './support';

const fixture = useReplays();
const inOrder = { orderingKey: () => 'all' };
const personal = { recipient: ({ n }: { n: number }) => ({ n }) };
const other = (options = {}) => handlerOf(changed, { name: 'other', ...options });
const lane = { channel: 'handlers', lane: 'index' };
const sorted = () => fixture.got.toSorted((a, b) => a - b);

it('gives a new handler the stored events in order, once, from an application without its code', async () => {
  const api = await fixture.start([other()]);
  await record(api, ...changes(20), ...orders(3));
  await fixture.start([fixture.index(inOrder)]);
  expect(await api.operations.previewReplay({ handler: 'index' })).toMatchObject({
    count: 20,
    capped: false,
    warnings: [],
  });
  const first = await fixture.replay(api);
  expect(first).toMatchObject({ status: 'done', expected: 20, queued: 20 });
  expect(await fixture.replay(api)).toMatchObject({ queued: 0, skipped: { handled: 20 } });
  expect(fixture.got).toEqual(upTo(20));
  expect(await api.operations.count({ lane: 'other' })).toMatchObject({ count: 20 });
  expect((await api.operations.audit()).events[1]).toMatchObject({
    id: first.id,
    type: 'events_replayed',
    actor: 'ada',
    payload: { handler: 'index', events: 20 },
  });

  await fixture.database.query('DELETE FROM deliveries.events WHERE id = $1', [first.id]);
  expect(await api.operations.replays()).toMatchObject([{ queued: 0 }]);
});

it('doubles nothing when several replays run at once', async () => {
  const api = await fixture.start();
  await record(api, ...changes(600));
  const worker = await fixture.start([fixture.index()]);
  await Promise.all([api, worker, api].map((app) => fixture.replay(app)));
  expect(sorted()).toEqual(upTo(600));
});

it('repeats work with again, except what is pending or has failed', async () => {
  const run = ({ n }: { n: number }) => (n === 0 ? failed('bad') : void fixture.got.push(n));
  const app = await fixture.start([handlerOf(changed, { name: 'index', transactional: true }, run)]);
  await record(app, ...changes(3));
  await fixture.settled();
  expect(await fixture.replay(app, { again: true })).toMatchObject({ queued: 2, skipped: { unfinished: 1 } });
  expect(sorted()).toEqual([1, 1, 2, 2]);
  await app.operations.pause(lane, by);
  await record(app, changed({ n: 3 }));
  expect(await app.operations.previewReplay({ handler: 'index', again: true })).toMatchObject({
    count: 2,
    skipped: { unfinished: 2 },
    warnings: [expect.stringContaining('writes and emails are repeated')],
  });
});

it('knows after clean-up who got an event, and leaves it out if that is unknown', async () => {
  await record(await fixture.start([other()]), ...changes(2));
  const app = await fixture.start([other(), fixture.index()]);
  await record(app, changed({ n: 2 }));
  await fixture.settled();
  await fixture.database.query(`UPDATE deliveries.deliveries SET settled_at = now() - interval '20 days'`);
  await app.cleaner.runOnce();
  expect(await fixture.count('deliveries')).toBe(0);
  // As if it had been deleted before the upgrade.
  await fixture.database.query(`UPDATE deliveries.delivery_removals SET delivery_ids = NULL, handlers = NULL
    WHERE event_id = (SELECT id FROM deliveries.events WHERE payload = '{"n": 0}')`);
  expect(await fixture.replay(app)).toMatchObject({ queued: 1, skipped: { handled: 1, unknown: 1 } });
  expect(fixture.got).toEqual([2, 1]);
});

it('keeps a missing payload apart from an empty one', async () => {
  const api = await fixture.start();
  await record(api, { type: 'ping' }, { type: 'ping', payload: {} });
  const got: unknown[] = [];
  await fixture.start([
    handlerOf(deliveryEvent<unknown>('ping'), { name: 'index', ...inOrder }, (each) => void got.push(each)),
  ]);
  await fixture.replay(api);
  expect(got).toEqual([null, {}]);
});

describe('erased data', () => {
  it.each([
    ['emptied', []],
    ['only marked', [other()]],
  ])('is not revived from an event that was %s', async (_, others) => {
    const app = await fixture.start([fixture.index(personal), ...others]);
    await record(app, ...changes(2));
    await fixture.settled();
    await app.recorder.transaction((tx) => app.operations.purge(tx, 'handlers', { recipient: { n: 0 } }));
    expect(await fixture.replay(app, { again: true })).toMatchObject({ queued: 1, skipped: { purged: 1 } });
    expect(sorted()).toEqual([0, 1, 1]);
  });

  it('is not revived while its purge is still open', async () => {
    const app = await fixture.start([fixture.index(personal), other()]);
    await record(app, ...changes(2));
    await fixture.settled();
    const [purged, commit] = [gate(), gate()];
    const purge = app.recorder.transaction(async (tx) => {
      await app.operations.purge(tx, 'handlers', { recipient: { n: 0 } });
      purged.open();
      await commit.passed;
    });
    await purged.passed;
    const replay = fixture.replay(app, { again: true });
    await until('it has had a turn', () =>
      fixture.count(`delivery_replays WHERE queued > 0 OR next_at > started_at + interval '40 ms'`),
    ).finally(commit.open);
    await purge;
    expect(await replay).toMatchObject({ queued: 1, skipped: { purged: 1 } });
  });

  it('is not handled if it was purged after it was queued, nor by the next replay', async () => {
    const api = await fixture.start();
    await record(api, ...changes(2));
    await (await fixture.start([fixture.index(personal)])).close();
    const { id, warnings } = await api.operations.replay({ handler: 'index' }, by);
    expect(warnings).toEqual([expect.stringContaining('No live process')]);
    await until('it is queued', async () => (await api.operations.replayProgress(id)).endedAt);
    await api.recorder.transaction((tx) => api.operations.purge(tx, 'handlers', { recipient: { n: 0 } }));
    await fixture.start([fixture.index(personal)]);
    await fixture.settled();
    await fixture.replay(api, { again: true });
    expect(fixture.got).toEqual([1, 1]);
  });
});

it('selects by period and subject, also among thousands of other events', async () => {
  const api = await fixture.start();
  await record(api, ...changes(4));
  const { until: middle } = await (
    await fixture.start([fixture.index(inOrder)])
  ).operations.previewReplay({ handler: 'index' });
  for (let n = 0; n < 6; n++) await record(api, ...orders(1_000));
  await record(api, changed({ n: 6 }), changed({ n: 7 }));
  await fixture.replay(api, { subject: 'product_0', until: middle });
  await fixture.replay(api, { from: middle });
  expect(fixture.got).toEqual([0, 3, 6, 7]);
  const { warnings } = await api.operations.previewReplay({
    handler: 'index',
    subject: 'product_1',
    from: new Date(0),
  });
  expect(warnings).toEqual([
    expect.stringMatching(/reach back only to 20\d\d-/),
    expect.stringContaining('its story'),
    expect.stringContaining('may be older'),
  ]);
});

it('refuses what it cannot replay, and says what exists', async () => {
  const app = await fixture.start([fixture.index(), other({ latestOnly: () => 'all' })]);
  const refuses = async (request: object, message: RegExp, options: object = by) => {
    const replay = app.operations.replay({ handler: 'index', ...request }, options as never);
    await expect(replay).rejects.toThrow(message);
    await expect(replay).rejects.toBeInstanceOf(InvalidRequestError);
  };
  await refuses({}, /No events of type product_changed are stored/);
  await record(app, ...changes(1));
  await refuses({ handler: 'indx' }, /one of index, other \(did you mean "index"/);
  await refuses({ handler: undefined }, /one of index, other/);
  await refuses({ handler: 'other' }, /latestOnly/);
  await refuses({ until: new Date('2020-01-01') }, /product_changed reach from 20\S+ to 20/);
  await refuses({ from: new Date('9999-01-01') }, /reach from/);
  await refuses({ from: new Date(2), until: new Date(1) }, /not be later than until/);
  await refuses({ subject: '' }, /subject must be that of an event/);
  await refuses({ agian: true }, /the nearest is again/);
  await refuses({}, /24 hours/, { ...by, over: '2d' });
  await refuses({}, /actor/, {});
  await expect(app.operations.stopReplay('x', by)).rejects.toThrow('that of a replay');
  expect(await app.operations.replays()).toEqual([]);
});

it('stays at most 1,000 events ahead of the handler, and a new replay continues a stopped one', async () => {
  const api = await fixture.start();
  await record(api, ...changes(1_100));
  const { operations } = await fixture.start([fixture.index()]);
  await operations.pause(lane, by);
  const { id } = await operations.replay({ handler: 'index' }, by);
  await until('it waits', () => fixture.count('delivery_replays WHERE waiting = 1000'));
  await fixture.database.query(`UPDATE deliveries.delivery_replays SET moved_at = now() - interval '11 s'`);
  expect(await operations.replayProgress(id)).toMatchObject({ status: 'running', queued: 1_000, stalled: true });
  expect(await operations.stopReplay(id, { actor: 'grace' })).toMatchObject({ status: 'stopped' });
  expect(await operations.stopReplay(id, by)).toMatchObject({ stoppedBy: 'grace', stalled: false });
  await operations.resume(lane, by);
  expect(await fixture.replay(api)).toMatchObject({ queued: 100 });
  expect(sorted()).toEqual(upTo(1_100));
});

it('spreads events over a time, and a drain continues it', async () => {
  const api = await fixture.start();
  await record(api, ...changes(2));
  const cron = await fixture.start([fixture.index(inOrder)], { workers: 0, pollInterval: '1h' });
  await api.operations.replay({ handler: 'index' }, { ...by, over: '1h' });
  await until('one is queued', () =>
    fixture.count(`delivery_replays WHERE queued = 1 AND next_at > now() + interval '29 min'`),
  );
  await api.close();
  await fixture.database.query('UPDATE deliveries.delivery_replays SET next_at = now()');
  expect(await cron.module.get(DeliveryDrainer).drain()).toMatchObject({ succeeded: 2, complete: true });
  expect(fixture.got).toEqual([0, 1]);
});

it('is completed by drains alone', async () => {
  await record(await fixture.start([], { runsOperations: false }), ...changes(1_100));
  const cron = await fixture.start([fixture.index()], { workers: 0, pollInterval: '1h' });
  await cron.operations.replay({ handler: 'index' }, by);
  await until(
    'all have run',
    async () => (await cron.module.get(DeliveryDrainer).drain()) && fixture.got.length >= 1_100,
    50_000,
  );
  expect(sorted()).toEqual(upTo(1_100));
});
