import { deliveryEvent, DeliveryHandler, scheduled } from 'nest-deliveries';
import { SentForms } from '../../libs/admin/src/dashboard/sent-forms';
import { record } from '../support/fixture';
import { checkForms } from '../support/forms/check-forms';
import { handlerOf } from '../support/handlers/handlers';
import { longTest } from '../support/long-run';
import { keepTables } from './support/kept-tables';
import { useSeveralReceivers } from './support/several-receivers';

class Report {
  @DeliveryHandler(scheduled('0 0 1 1 *'), { name: 'report' })
  write(): void {}
}

const paid = deliveryEvent<object>('paid');
const site = useSeveralReceivers([handlerOf(paid, { name: 'crm' }, async () => undefined), Report]);
const { database, open, send } = site;
let restore: () => Promise<void>;
let ids: Record<'failed' | 'waiting' | 'handled', string>;

beforeAll(async () => {
  await send('parcels/gone', 1, '503');
  await site.app.operations.begin('cancel', { channel: 'parcels' }, { actor: 'bob', startIn: 0 });
  const [failed] = await send('letters/acme', 1, '410');
  const [waiting] = await send('letters/acme', 2, '503');
  await record(site.app.nest, paid({}), paid({}));
  await site.settle();
  site.repairAll();
  const [handled] = (await site.app.operations.list({ handler: 'crm' })).deliveries;
  ids = { failed: failed!, waiting: waiting!, handled: handled!.id };
  restore = await keepTables(database, site.app.nest);
});

beforeEach(() => restore());

afterEach(() => jest.restoreAllMocks());

const namesOf = async (sql: string): Promise<Record<string, unknown>> =>
  Object.fromEntries((await database.query<{ name: string; value: unknown }>(sql)).map((row) => [row.name, row.value]));

longTest(
  'lets every form be sent twice, and from a stale page',
  async () => {
    const { forms, faults } = await checkForms({
      async start() {
        await restore();
        // Results leave the pages after two minutes, and failures become an outage after one.
        await database.query(`
        UPDATE deliveries.delivery_operations SET ended_at = now();
        UPDATE deliveries.delivery_receivers SET failing_since = now() WHERE failing_since IS NOT NULL`);
        return { urls: [`${site.app.url}now`], cookie: 'operator=grace' };
      },
      settle: site.settle,
      state: async () => ({
        deliveries: await namesOf(`
        SELECT lane || row_number() OVER (PARTITION BY lane ORDER BY id) AS name, status || attempts AS value
          FROM deliveries.deliveries`),
        pauses: await namesOf('SELECT channel || lane AS name, until IS NULL AS value FROM deliveries.delivery_pauses'),
        cancels: await namesOf(`
        SELECT status AS name, count(*) AS value FROM deliveries.delivery_operations WHERE kind = 'cancel' GROUP BY 1`),
        replays: await namesOf('SELECT handler AS name, count(*) AS value FROM deliveries.delivery_replays GROUP BY 1'),
      }),
      fill: ({ type }) => (type === 'checkbox' ? true : undefined),
      includes: ({ search }) => !/[?&](window|from)=.*\w/.test(search),
      isRival: () => true,
      pagesPerKind: 4,
    });
    expect(faults).toEqual([]);
    const actions = new Set(forms.map((name) => /([\w-]+)\)$/.exec(name)![1]));
    expect(actions.size).toBeGreaterThanOrEqual(12);
  },
  600_000,
);

describe('a form of an old tab', () => {
  // As after ten seconds, or in another process.
  beforeEach(() => {
    jest.spyOn(SentForms.prototype, 'runOnce').mockImplementation((_key, work) => work());
  });

  it('does not bring back a delivery that a colleague has cancelled', async () => {
    const [page, list] = [await open(`messages/${ids.failed}`), await open('messages?status=failed')];
    await site.app.operations.cancel(ids.failed, { actor: 'bob' });
    expect((await page.click('Retry now')).notice).toMatch(/^Nothing was changed.*cancelled/);
    await list.click('Send now', { id: ids.failed });
    await site.settle();
    expect(await site.app.operations.show(ids.failed)).toMatchObject({ status: 'cancelled' });
  });

  it('neither shortens nor ends a pause that a colleague has set since', async () => {
    const { operations } = site.app;
    const acme = { channel: 'letters', lane: 'acme' };
    const unpaused = await open('receiver?channel=letters&lane=acme');
    await operations.pause(acme, { actor: 'bob' });
    const paused = await unpaused.click('For 15 minutes');
    expect(await operations.pauses()).toMatchObject([{ actor: 'bob', until: null }]);
    await operations.resume(acme, { actor: 'bob' });
    await operations.pause(acme, { actor: 'eve' });
    expect((await paused.click('Resume')).notice).toMatch(/^Nothing was changed.*eve/);
    expect(await operations.pauses()).toMatchObject([{ actor: 'eve' }]);
  });

  it.each([
    ['Run again', 'crm', 3, () => `run-again?id=${ids.handled}`],
    ['Replay as fast as possible', 'crm', 4, () => 'replay?handler=crm&again=true&preview=true'],
    ['Run now', 'report', 1, () => 'handler?name=report'],
  ])('runs a handler only once if "%s" is sent twice', async (button, handler, count, path) => {
    const page = await open(path());
    for (const _ of [1, 2]) {
      expect((await page.click(button)).html).not.toContain('notice bad');
      await site.settle();
    }
    expect(await site.app.operations.count({ handler })).toMatchObject({ count });
  });
});
