import { type Delivery, DeliveryChannel, type DeliveryEvent, failed } from 'nest-deliveries';
import { OperationRunner } from '../../../libs/operations/src/changing/background/operation-runner';
import { compileDeliveriesApp, rarePolls } from '../../support/deliveries-app';
import { until } from '../../support/until';
import type { ServedPage } from '../../support/operators/served-page';
import { inDays, type Job, totalOf, useFilledLists } from './fixture';
import { keepTables } from '../support/kept-tables';
import { followNumbers, idsOn, linksOf } from '../support/linked-numbers';
import { record } from '../../support/fixture';
import { flushReports } from '../../support/reports';
import { isLongRun, longTest } from '../../support/long-run';

const fixture = useFilledLists();

let restore: () => Promise<void>;

beforeAll(async () => {
  restore = await keepTables(fixture.database, fixture.app);
});

afterEach(() => restore());

test('every linked number on every page opens exactly that many deliveries', async () => {
  const numbers = await followNumbers(fixture.root, isLongRun ? /./ : /handler=crm-eu&state=retrying/);
  expect(numbers.filter(({ said, found }) => said !== found)).toEqual([]);
  const pages = new Set(numbers.map(({ where }) => /^\w+/.exec(where)![0]));
  expect([...pages]).toEqual(expect.arrayContaining(['now', 'handlers', 'handler', 'messages', 'failures']));
}, 180_000);

@DeliveryChannel({ name: 'partners', maxAge: '3d', retry: ['1h'] })
class Partners {
  deliveries({ payload }: DeliveryEvent) {
    const { key: lane, at } = payload as Job;
    return [{ destination: 'office', payload, lane, ...(at && { notBefore: new Date(at) }) }];
  }

  async send({ payload }: Delivery<Job>) {
    if (payload.does === 'throw') throw new Error('Closed');
    return failed('410');
  }
}

// CI has the crawl above.
longTest(
  'linked numbers are exact beside a channel with and without lanes, once the first line reports late work',
  async () => {
    const admin = { guards: [{ canActivate: () => true }], isOperator: () => true, actor: () => 'ada' };
    const app = (
      await compileDeliveriesApp(fixture.database.url, [Partners], { ...rarePolls, admin })
    ).createNestApplication({
      logger: false,
    });
    try {
      await app.listen(0, '127.0.0.1');
      const events = ['hooli', undefined].flatMap((key) =>
        [{ does: 'throw' }, { does: 'fail' }, { at: inDays(1) }].map((job) => ({
          type: 'posted',
          payload: { ...job, ...(key && { key }) },
        })),
      );
      await record(app, ...events);
      await fixture.reach(4, `channel = 'partners' AND last_error IS NOT NULL`);
      await flushReports(app);
      await fixture.database.query(`
      UPDATE deliveries.deliveries SET created_at = created_at - interval '40 min', waiting_since = waiting_since - interval '40 min',
             due_at = due_at - interval '40 min' WHERE last_error IS NULL`);
      const root = `${await app.getUrl()}/admin/deliveries/`;
      const numbers = await followNumbers(root, /partners/);
      expect(numbers.filter(({ said, found }) => said !== found)).toEqual([]);
      expect(numbers.map(({ where }) => where)).toContainEqual(expect.stringMatching(/^receivers: .*lane=hooli/));
    } finally {
      await app.close();
    }
  },
  180_000,
);

describe('a bulk action', () => {
  const rows = () =>
    fixture.database.query<{ id: string; version: string }>(
      `SELECT id, status || attempts || due_at AS version FROM deliveries.deliveries ORDER BY id`,
    );

  /** Clicks the button of a bulk action on this list or its confirmation, and waits until the operation has ended. */
  async function act(page: ServedPage, button: string): Promise<void> {
    await (button.startsWith('Cancel') ? await page.follow(/^Cancel all$/) : page).click(button);
    await fixture.database.query(
      `UPDATE deliveries.delivery_operations SET next_at = now(), ends_at = now() WHERE status = 'starting'`,
    );
    fixture.app.get(OperationRunner).wake();
    await until('it has ended', async () => (await fixture.operations.operationList({ active: true })).length === 0);
  }

  test('says in its confirmation whether scheduled deliveries are among the rows', async () => {
    const confirmation = async (query: string) =>
      (await (await fixture.page(`messages?${query}`)).follow(/^Cancel all$/)).text;
    expect(await confirmation('status=pending')).toContain(
      `${totalOf('scheduled')} of them are scheduled for later, and are cancelled too.`,
    );
    expect((await fixture.page('messages?status=pending')).heading).toContain('Scheduled ones keep their time.');
    expect(await confirmation('state=scheduled')).toContain('All of them are scheduled for later.');
    expect(await confirmation('status=pending&handler=crm')).not.toMatch(/scheduled/i);
  });

  test.each([
    ['state=retrying&handler=payments', 'As fast as possible', 1],
    ['status=failed&handler=crm', 'As fast as possible', 1],
    ['state=scheduled&handler=digest', 'Cancel 7 deliveries', 7],
    ['state=running,due,retrying&handler=crm-eu', 'Cancel 4 deliveries', 4],
    ['state=running', 'Cancel 2 deliveries', 2],
    ['state=due', 'Cancel 15 deliveries', 15],
    ['state=retrying', 'Cancel 8 deliveries', 8],
    ['status=failed', 'Cancel 2 deliveries', 2],
    ['state=scheduled', 'Cancel 213 deliveries', 213],
  ])('on %s changes exactly the rows of the list', async (query, button, count) => {
    if (query === 'status=failed') {
      // The deliveries behind the ledger's failure would run as soon as it is cancelled.
      await fixture.database.query(`DELETE FROM deliveries.deliveries WHERE lane = 'ledger' AND status = 'pending'`);
    }
    const page = await fixture.page(`messages?${query}`);
    const [listed, before] = [await idsOn(page), await rows()];
    await act(page, button);
    await fixture.reach(0, `id IN ('${listed.join("', '")}') AND status = 'pending' AND due_at <= now()`);
    const changed = (await rows()).filter(({ version }, at) => version !== before[at]!.version).map(({ id }) => id);
    expect(listed).toHaveLength(count);
    expect(changed).toEqual(listed.toSorted());
  });

  test('is in the log without a linked number, because its conditions select other deliveries by now', async () => {
    await act(await fixture.page('messages?state=scheduled&handler=reminder'), 'Cancel 3 deliveries');
    const log = await fixture.page('log');
    expect(log.text).toMatch(/\b3 deliveries/);
    expect(linksOf(log).filter(({ text, url }) => /\d deliver/.test(text) || url.searchParams.has('state'))).toEqual(
      [],
    );
  });
});
