import { failed, retry } from 'nest-deliveries';
import { handlerOf, useHandlers } from '../../support/handlers/handlers';
import { record } from '../../support/fixture';
import { until } from '../../support/until';
import {
  clockOf,
  type Edit,
  edit,
  edited,
  gate,
  inHours,
  latestOnly,
  notBefore,
  noWorkers,
  sendAll,
  tenant,
} from '../../support/handlers/jobs';

const fixture = useHandlers();
let ran: number[];
beforeEach(() => void (ran = []));

const index = (run: (edit: Edit) => unknown = () => undefined) =>
  handlerOf(
    edited,
    { name: 'index', latestOnly, notBefore, tenant, keys: 'shared', recipient: ({ id }) => ({ id }) },
    (event) => {
      ran.push(event.version);
      return run(event);
    },
  );
const states = async () => (await fixture.deliveries()).map(({ status, error }) => error ?? status);
const failsFirst = ({ version }: Edit) => version === 1 && failed('refused');
const withoutPolls = { pollInterval: '1h', wakeUps: true } as const;
const withoutWorkers = fixture.shareHandler((run: (edit: Edit) => unknown) => fixture.start([index(run)], noWorkers));

it('runs only the last of three edits, and a later one again', async () => {
  const app = withoutWorkers();
  for (const version of [1, 2, 3]) await record(app, edit(version));
  await sendAll(app);
  await record(app, edit(4));
  await sendAll(app);
  expect(ran).toEqual([3, 4]);
  expect(await states()).toEqual(['replaced', 'replaced', 'succeeded', 'succeeded']);
});

it('keeps keys and handlers apart, and replaces nothing without a key', async () => {
  const unkeyed = handlerOf(edited, { name: 'unkeyed', latestOnly: () => null });
  const long = 'x'.repeat(400);
  const app = await fixture.start([index(), unkeyed], withoutPolls);
  await record(app, edit(1, { id: long }), edit(2, { id: `${long}y` }), edit(3, { id: long }));
  await fixture.ended();
  expect(await states()).toEqual(['replaced', ...Array(5).fill('succeeded')]);
});

describe('with workers', () => {
  const withHandler = fixture.shareHandler((run: (edit: Edit) => unknown) => fixture.start([index(run)], withoutPolls));

  it.each([
    ['succeeds', undefined, 'succeeded'],
    ['fails', failed('refused'), 'replaced'],
    ['asks for a retry', retry('busy'), 'replaced'],
  ])('runs the newest edit without a poll after a running one %s', async (_, outcome, state) => {
    const { opened, open } = gate();
    const app = withHandler(({ version }) => version === 1 && opened.then(() => outcome));
    await record(app, edit(1));
    await until('the first runs', () => ran.length === 1);
    await record(app, edit(2));
    await record(app, edit(3));
    await until('the second is replaced', async () => (await states())[1] === 'replaced');
    expect(await fixture.deliveries()).toMatchObject([{ status: 'pending' }, { attempts: 0 }, { attempts: 0 }]);
    open();
    await fixture.ended();
    expect(ran).toEqual([1, 3]);
    expect(await states()).toEqual([state, 'replaced', 'succeeded']);
  });
});

it('runs the older edit if the newer one is rolled back', async () => {
  const app = withoutWorkers();
  await record(app, edit(1));
  const undone = app.dataSource.transaction(async (tx) => {
    await app.recorder.record(tx, edit(2));
    throw new Error('undo');
  });
  await expect(undone).rejects.toThrow('undo');
  await sendAll(app);
  expect(ran).toEqual([1]);
});

it('waits while another session has locked an older delivery', async () => {
  const app = withoutWorkers();
  await record(app, edit(1), edit(2), edit(3));
  await app.dataSource.transaction(async (tx) => {
    await tx.query('SELECT FROM deliveries.deliveries ORDER BY ordinal LIMIT 1 FOR UPDATE');
    await sendAll(app);
  });
  expect(ran).toEqual([]);
  await sendAll(app);
  expect(ran).toEqual([3]);
});

it('replaces more deliveries than one claim may, also those of another tenant', async () => {
  const app = withoutWorkers();
  await record(app, ...Array.from({ length: 1_100 }, (_, n) => edit(n, { shop: n % 2 ? 'a' : 'b' })));
  await sendAll(app);
  expect(ran).toEqual([1_099]);
});

it.each([
  [1, 3],
  [5, 3],
  [0, 3],
])('moves a reminder from hour %d to hour %d', async (from, to) => {
  const app = withoutWorkers();
  await record(app, edit(1, { at: inHours(from) }), edit(2, { at: inHours(to) }));
  await clockOf(app).advance('179m');
  await sendAll(app);
  expect(ran).toEqual([]);
  await clockOf(app).advance('1m');
  await sendAll(app);
  expect(await states()).toEqual(['replaced', 'succeeded']);
});

it('does not run an older failure that an operator retries', async () => {
  const app = withoutWorkers(failsFirst);
  await record(app, edit(1));
  await sendAll(app);
  await record(app, edit(2, { at: inHours(1) }));
  await app.operations.retry((await fixture.deliveries())[0]!.id, { actor: 'operator' });
  await sendAll(app);
  expect(ran).toEqual([1]);
  expect(await states()).toEqual(['replaced', 'pending']);
});

it('does not bring back an older reminder when the newest is cancelled', async () => {
  const app = withoutWorkers();
  await record(app, edit(1, { at: inHours(1) }), edit(2, { at: inHours(2) }));
  await app.operations.cancel((await fixture.deliveries())[1]!.id, { actor: 'operator' });
  expect(await states()).toEqual(['replaced', 'cancelled']);
});

it.each(['was cancelled', 'has crashed'])('waits for the lease of an attempt that %s', async (how) => {
  const { opened, open } = gate();
  const app = withoutWorkers(({ version }) => version === 1 && opened);
  await record(app, edit(1));
  const first = app.workers.sendDue();
  await until('the first runs', () => ran.length === 1);
  if (how === 'was cancelled') await app.operations.cancel((await fixture.deliveries())[0]!.id, { actor: 'operator' });
  await record(app, edit(2), edit(3));
  await sendAll(app);
  expect(ran).toEqual([1]);
  await clockOf(app).advance('1m');
  await sendAll(app);
  expect(ran).toEqual([1, 3]);
  open();
  expect(await first).toMatchObject({ result: 'lost' });
});

it('keeps a distant reminder when clean-up deletes the failure before it', async () => {
  const app = withoutWorkers(failsFirst);
  await record(app, edit(1));
  await sendAll(app);
  await record(app, edit(2, { at: inHours(60 * 24) }));
  await clockOf(app).advance('31d');
  await app.cleaner.runOnce();
  expect(await states()).toEqual(['pending']);
  await clockOf(app).advance('29d');
  await sendAll(app);
  expect(ran).toEqual([1, 2]);
});

it('lets a purge delete the deliveries of a key', async () => {
  const app = withoutWorkers();
  await record(app, edit(1), edit(2), edit(3, { id: 'desk' }));
  await app.dataSource.transaction((tx) => app.operations.purge(tx, 'handlers', { recipient: { id: 'lamp' } }));
  await sendAll(app);
  expect(ran).toEqual([3]);
});
