import { execFileSync } from 'node:child_process';
import { DeliveryDrainer } from 'nest-deliveries';
import { readMismatches, type SqlRunner, toQuery } from '../../../libs/queue/src';
import { handlerOf, orderPaid, orders } from '../../support/handlers/handlers';
import type { DeliveriesApp } from '../../support/deliveries-app';
import { record } from '../../support/fixture';
import { report, subscribe, useApplications } from '../../support/handlers/named-applications';

const fixture = useApplications();
const by = { actor: 'test' };
const byHand = { ...subscribe, workers: 0 };
const crm = handlerOf(orderPaid, { name: 'crm' });
const purges = () => fixture.database.query('TABLE deliveries.delivery_purges');
const run: SqlRunner = (sql, given) => {
  const { text, values } = toQuery('deliveries', sql, given);
  return fixture.database.query<any>(text, values);
};
const advice = async () => (await readMismatches(run, 'deliveries')).map(({ action }) => action);

describe('a purge', () => {
  const purge = (api: DeliveriesApp) =>
    api.recorder.transaction((tx) => api.operations.purge(tx, 'handlers', { recipient: { to: [{ id: 'ada@x' }] } }));

  it.each(['was renamed', 'is new'])('holds for the replay of a handler that %s', async (history) => {
    const ran: string[] = [];
    const personal = (name: string) =>
      handlerOf(
        orderPaid,
        { name, recipient: ({ accountId }) => ({ shop: 1, to: [null, { id: accountId!, tags: [] }] }) },
        ({ orderId }) => void ran.push(orderId),
      );
    if (history === 'was renamed') await (await fixture.start('worker', [personal('old')], byHand)).close();
    const api = await fixture.start('api');
    await record(api, ...['ada@x', 'bob@x'].map((id) => orderPaid({ orderId: id, accountId: id })));
    await purge(api);
    await record(api, orderPaid({ orderId: 'afterwards', accountId: 'ada@x' }));
    if (history === 'was renamed') await api.operations.unsubscribe('old', by);
    await fixture.advance('20d');
    const worker = await fixture.start('worker', [personal('new')], byHand);
    await worker.cleaner.runOnce();
    await report(worker);
    await worker.operations.replay({ handler: 'new' }, by);
    await worker.module.get(DeliveryDrainer).drain();
    expect(ran.toSorted()).toEqual(['afterwards', 'bob@x']);
  });

  it('is remembered without the readable recipient, until the earlier events are gone', async () => {
    const api = await fixture.start('api');
    await record(api, ...orders(1));
    await purge(api);
    await fixture.advance('20d');
    await record(api, ...orders(1));
    await report(api);
    expect(await purges()).toHaveLength(1);
    expect(JSON.stringify(await purges())).not.toContain('ada@x');
    await fixture.advance('20d');
    await api.cleaner.runOnce();
    await report(api);
    expect(await purges()).toEqual([]);
  });
});

describe('missed events of an application that has dropped the handler', () => {
  async function miss(handler = crm) {
    await (await fixture.start('api', [handler], { workers: 0 })).close();
    const [worker, api] = [await fixture.start('worker', [handler]), await fixture.start('api')];
    await record(api, ...orders(1));
    await report(api);
    const before = await advice();
    await worker.close();
    await fixture.start('worker', [handler], subscribe);
    return { api, before };
  }

  it('are reported after the handler has subscribed, until a replay covers them', async () => {
    const { api, before } = await miss();
    const later = new Date();
    await record(api, ...orders(1));
    await fixture.reach(1);
    await api.operations.replay({ handler: 'crm', from: later }, by);
    const command = /replay --handler crm --channel handlers --from (\S+Z)/;
    expect([...before, ...(await advice())]).toEqual([expect.stringMatching(command), expect.stringMatching(command)]);
    await api.operations.replay({ handler: 'crm', from: new Date(command.exec(before[0]!)![1]!) }, by);
    await fixture.reach(2);
    expect(await advice()).toEqual([]);
  });

  it('lead to a dry run first if a replay could bring them out of order', async () => {
    const { before } = await miss(handlerOf(orderPaid, { name: 'crm', orderingKey: ({ orderId }) => orderId }));
    const dryRun = expect.stringMatching(/replay --handler crm [^"]* --dry-run".*out of order/);
    expect([...before, ...(await advice())]).toEqual([dryRun, dryRun]);
  });

  it('have to be recorded again for a handler with latestOnly', async () => {
    const { before } = await miss(handlerOf(orderPaid, { name: 'crm', latestOnly: ({ orderId }) => orderId }));
    expect(before).toEqual([expect.stringMatching(/^(?!.*nest-deliveries replay).*record .* again/)]);
    expect(await advice()).toEqual([]);
  });

  it('are not reported if the worker subscribed between the start of the API and its first event', async () => {
    const api = await fixture.start('api');
    await (await fixture.start('worker', [crm])).close();
    await fixture.start('worker', [crm], subscribe);
    await record(api, ...orders(1));
    await report(api);
    expect(fixture.log).toEqual([]);
  });
});

it.each([[[]], [['--inserts']]])('a data-only restore adds no deliveries, with the flags %j', async (flags) => {
  const api = await fixture.start('api');
  await record(api, ...orders(1));
  await (await fixture.start('worker', [crm], byHand)).close();
  await record(api, ...orders(1));
  await api.close();
  const [before, { url }] = [await fixture.rows(), fixture.database];
  const tables = ['deliveries.deliveries', 'deliveries.events'];
  const input = execFileSync('pg_dump', ['--data-only', ...flags, ...tables.map((name) => `--table=${name}`), url]);
  await fixture.database.query(`TRUNCATE ${tables.join(', ')} CASCADE`);
  execFileSync('psql', ['-X', '-v', 'ON_ERROR_STOP=1', url], { input });
  expect(await fixture.rows()).toEqual(before);
});
