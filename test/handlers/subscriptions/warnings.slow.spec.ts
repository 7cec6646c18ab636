import { hostname } from 'node:os';
import { DeliveryDrainer } from 'nest-deliveries';
import { handlerOf, orderPaid, orders } from '../../support/handlers/handlers';
import { record } from '../../support/fixture';
import { until } from '../../support/until';
import { emailHandlerOf, report, subscribe, useApplications } from '../../support/handlers/named-applications';

const fixture = useApplications();
const crm = handlerOf(orderPaid, { name: 'crm' });
const processes = () =>
  fixture.database.query<any>(
    'SELECT *, live_until > now() AS is_live FROM deliveries.delivery_processes ORDER BY started_at',
  );

describe('a process', () => {
  it('reports what it runs and records, and its shutdown, but not its arguments', async () => {
    const app = await fixture.start('worker', [crm]);
    await record(app, ...orders(1));
    await until('the new type is reported', async () => (await processes())[0].recorded.order_paid);
    const { version } = require('../../../package.json');
    expect(await processes()).toMatchObject([
      {
        application: 'nest-deliveries (dist/apps/worker/main)',
        host: hostname(),
        pid: process.pid,
        version,
        library_version: version,
        application_schema: 'public',
        channels: ['handlers'],
        handlers: [{ name: 'crm', type: 'order_paid', runs: true, subscribed: false }],
        is_live: true,
        stopped_at: null,
      },
    ]);
    await app.close();
    expect(await processes()).toMatchObject([{ is_live: false, stopped_at: expect.anything() }]);
    expect(JSON.stringify(await processes())).not.toContain('hunter2');
  });

  it('stays live for an hour after a drain, and is forgotten after a day', async () => {
    const app = await fixture.start('cron', [crm], { workers: 0 });
    await app.module.get(DeliveryDrainer).drain();
    await app.close();
    await fixture.advance('55m');
    expect(await processes()).toMatchObject([{ is_live: true, handlers: [{ runs: true }] }]);
    await fixture.advance('1d');
    await fixture.start('api');
    expect(await processes()).toMatchObject([{ handlers: [] }]);
  });

  it('starts and sends although its report fails', async () => {
    await fixture.database.query('ALTER TABLE deliveries.delivery_processes ADD CHECK (false)');
    await record(await fixture.start('worker', [crm], subscribe), ...orders(1));
    await fixture.reach(1);
    expect(fixture.logged('could not report')).toHaveLength(1);
  });
});

describe('events that are recorded without a handler of another process', () => {
  const warnings = () => fixture.logged('does not get the events');
  const inProduction = () => jest.replaceProperty(process, 'env', { ...process.env, NODE_ENV: 'production' });

  it('are reported at once for a process outside production, beside a worker in production', async () => {
    const env = inProduction();
    await fixture.start('worker', [crm]);
    env.restore();
    await record(await fixture.start('api'), ...orders(60));
    await until('the log warns', () => warnings().length);
    expect(warnings()).toEqual([
      expect.stringMatching(/"crm" of .*worker.*"order_paid".*api.*subscribe: true.*replay/),
    ]);
  });

  it('are reported after 15 minutes for an application that has dropped the handler, until it has it again', async () => {
    inProduction();
    const worker = await fixture.start('worker', [crm]);
    await (await fixture.start('api', [crm], { workers: 0 })).close();
    for (let starts = 0; starts < 2; starts += 1) {
      const api = await fixture.start('api');
      await record(api, ...orders(1));
      await api.close();
      expect(warnings()).toEqual([]);
      await fixture.advance('8m');
      await report(worker, worker);
    }
    expect(warnings()).toHaveLength(1);
    await report(await fixture.start('api', [crm], { workers: 0 }));
    expect(warnings()).toHaveLength(1);
  });

  it('are reported if processes of one application differ for longer than a deployment', async () => {
    const [worker, web] = [await fixture.start('shop', [crm]), await fixture.start('shop')];
    await record(web, ...orders(1));
    await report(web);
    await fixture.advance('16m');
    await report(web, worker);
    expect(warnings()).toEqual([expect.stringContaining('its other processes')]);
  });

  it('are not reported while deployments add a handler, remove it and add it again', async () => {
    let old = await fixture.start('shop');
    await record(old, ...orders(1));
    for (const handlers of [[crm], [], [crm]]) {
      await report(old);
      await fixture.advance('1h');
      await report(old);
      const next = await fixture.start('shop', handlers);
      for (const app of [old, next]) await record(app, ...orders(1));
      await report(old, next);
      await fixture.advance('10m');
      await report(old, next, old);
      await old.close();
      old = next;
    }
    expect(warnings()).toEqual([]);
  });

  it('are not reported for a subscribed handler', async () => {
    const [worker, api] = [await fixture.start('worker', [crm], subscribe), await fixture.start('api')];
    await record(api, ...orders(1));
    await report(api, worker);
    expect(fixture.log).toEqual([]);
  });
});

describe('deliveries without a handler', () => {
  const warnings = () => fixture.logged('which no running process has');

  it('are reported after an email handler was renamed, although its emails keep being postponed', async () => {
    const { withEmail } = await fixture.mail();
    const old = await fixture.start('shop', [emailHandlerOf('receipt')], { ...withEmail(), run: [] });
    await record(old, ...orders(10));
    await old.close();
    await fixture.start('shop', [emailHandlerOf('receipts')], withEmail());
    expect(warnings()).toEqual([]);
    await fixture.advance('2m');
    await until(
      'all were postponed again',
      async () => (await fixture.rows(`due_at > now() - interval '1 minute'`)).length === 10,
    );
    await fixture.start('shop', [emailHandlerOf('receipts')], withEmail());
    expect(warnings()).toEqual([expect.stringMatching(/"receipt \(order_paid\)".*restore it or cancel/)]);
  });

  it('are reported for each subscriber that is down, also behind the backlog of another', async () => {
    await (await fixture.start('worker', [crm, handlerOf(orderPaid, { name: 'search' })], subscribe)).close();
    const api = await fixture.start('api');
    await record(api, ...orders(510));
    await fixture.advance('2m');
    await report(api);
    expect(warnings().toSorted()).toEqual([
      expect.stringContaining('unsubscribe crm'),
      expect.stringContaining('unsubscribe search'),
    ]);
  });

  it('are not reported while a process that does not report has successes', async () => {
    const old = await fixture.start('shop', [crm], { workers: 0 });
    await record(old, ...orders(2));
    await old.close();
    await fixture.advance('2m');
    await fixture.database.query(
      `UPDATE deliveries.deliveries SET status = 'succeeded', settled_at = now() WHERE payload->>'orderId' = '0'`,
    );
    const api = await fixture.start('api');
    await report(api);
    expect(warnings()).toEqual([]);
    await fixture.advance('2m');
    await report(api);
    expect(warnings()).toHaveLength(1);
  });
});
