import { hostname } from 'node:os';
import { Logger } from '@nestjs/common';
import { ServedPage } from '../../../support/operators/served-page';
import { startDashboardApp } from '../../../support/operators/dashboard-app';
import { record } from '../../../support/fixture';
import { until } from '../../../support/until';
import { by, changes, useReplays } from './support';

const fixture = useReplays();
const subscribes = { handlers: { subscribe: true } };
const lane = { channel: 'handlers', lane: 'index' };
const dashboard = async () => fixture.keep(await startDashboardApp(fixture.database.url));

/** Three events that `index` has missed. */
async function missEvents(): Promise<void> {
  await record(await fixture.start(), ...changes(3));
  await fixture.start([fixture.index()]);
}

it('replays from the command line', async () => {
  await missEvents();
  const replay = (...args: string[]) => fixture.command('replay', '--handler', 'index', ...args);
  expect((await replay('--from', '2020-03-01', '--dry-run')).stdout).toMatch(
    /^The handler would get 3 events\.\n.*reach back only to .*\nNothing was changed\.\n$/,
  );
  expect(await replay('--from', '')).toMatchObject({ code: 2 });
  expect(await fixture.command('replay')).toMatchObject({ code: 2, stderr: expect.stringContaining('one of index') });
  expect(await replay()).toMatchObject({ code: 0, stdout: expect.stringContaining('Queued 3 events for index.') });
  await fixture.settled();
  expect(fixture.got).toHaveLength(3);
  const { id } = JSON.parse((await replay('--again', '--over', '1h', '--json')).stdout) as { id: string };
  expect((await fixture.command('replays', id, '--stop', '--actor', 'ada')).stdout).toContain('stopped by ada');
  expect((await fixture.command('replays')).stdout).toMatch(/index +stopped .*\n.*index +done +3 +3/);
});

it('replays through the API, for those who may act', async () => {
  await missEvents();
  const { url } = await dashboard();
  const call = async (user: string, path: string, body?: object) => {
    const headers = { cookie: `operator=${user}`, 'content-type': 'application/json' };
    const answer = await fetch(url + path, { headers, ...(body && { method: 'POST', body: JSON.stringify(body) }) });
    const data: any = await answer.json();
    return { ...data, status: answer.status, data };
  };
  const handler = { handler: 'index' };
  expect((await call('guest', 'api/replays/preview?handler=index&again=false&from=2020-01-01')).data.count).toBe(3);
  expect(await call('ada', 'api/replays', { handler: ['index'] })).toMatchObject({ status: 400, path: 'handler' });
  const { id } = (await call('ada', 'api/replays', { ...handler, over: '1h' })).data;
  for (const path of [
    'processes',
    'replay',
    'api/processes',
    'api/replays',
    'api/replays/preview',
    `api/replays/${id}`,
  ]) {
    expect(await call('', path)).toMatchObject({ status: 403 });
  }
  for (const [path, body] of Object.entries({ replays: handler, unsubscribe: handler, [`replays/${id}/stop`]: {} })) {
    expect(await call('guest', `api/${path}`, body)).toMatchObject({ status: 403 });
  }
  expect((await call('guest', 'api/replays')).data).toMatchObject([{ id, status: 'running', actor: 'ada' }]);
  await call('ada', `api/replays/${id}/stop`, {});
  expect((await call('guest', `api/replays/${id}`)).data.status).toBe('stopped');
  expect((await call('guest', 'api/processes')).data[0].status).toBe('live');
  expect(await call('ada', 'api/unsubscribe', handler)).toMatchObject({
    status: 400,
    message: expect.stringContaining('no subscription'),
  });
});

it('replays from the page of a handler, and logs it', async () => {
  await missEvents();
  const { url } = await dashboard();
  const form = await (await ServedPage.open(`${url}receiver?channel=handlers&lane=index`)).follow(/^Replay$/);
  const refused = await ServedPage.open(`${form.url}&preview=true&until=2020-01-01T00:00`);
  expect([refused.status, refused.text]).toEqual([400, expect.stringContaining('reach from')]);
  expect((await ServedPage.open(`${form.url}&preview=true`, 'operator=guest')).html).not.toContain('method="post"');
  const running = await (await ServedPage.open(`${form.url}&preview=true`)).click('Replay over an hour');
  expect(running.text).toMatch(/Replaying for index: \d of 3 events/);
  expect((await running.click('Stop')).text).toContain('stopped by grace');
  expect((await running.follow(/^Log$/)).rows('Log')).toEqual([
    expect.stringMatching(/^Stopped the replay for index/),
    expect.stringMatching(/^Began to replay 3 events for index grace/),
  ]);
});

it('shows overdue events above the button that replays them', async () => {
  await record(await fixture.start(), ...changes(3));
  await fixture.start([fixture.index({ delay: 1 })]);
  const page = await ServedPage.open(`${(await dashboard()).url}replay?handler=index&channel=handlers&preview=true`);
  expect(page.text).toMatch(/3 events are overdue.*Replay over an hour/s);
});

it('lists processes, with their names as text', async () => {
  await (await fixture.start([fixture.index()], subscribes)).close();
  const api = await fixture.start();
  await record(api, ...changes(1));
  await until('the type is reported', async () => (await api.operations.processes())[0]!.records.length);
  expect(await api.operations.processes()).toMatchObject([
    { status: 'live', host: hostname(), pid: process.pid, handlers: [], records: ['product_changed'] },
    { status: 'stopped', handlers: [{ name: 'index', types: ['product_changed'], subscribed: true, runs: true }] },
  ]);
  await fixture.database.query('UPDATE deliveries.delivery_processes SET application = $1, stopped_at = NULL', [
    '<i>\u001b[2J',
  ]);
  expect((await fixture.command('processes')).stdout).toMatch(/^<i>\\u001b\[2J .* silent .* index \(subscribed\) +-$/m);
  const page = await ServedPage.open(`${(await dashboard()).url}processes`);
  expect(page.html).not.toContain('<i>');
  expect(page.rows('Earlier processes')).toEqual([expect.stringMatching(/^<i>.* Silent /)]);
  expect((await page.follow(/^Handlers$/)).rows('Handlers')).toEqual([
    expect.stringMatching(/^index No worker product_changed /),
  ]);
});

it('unsubscribes a handler once its process is gone, and a replay fills the gap if it returns', async () => {
  const [api, worker] = [await fixture.start(), await fixture.start([fixture.index()], subscribes)];
  await expect(api.operations.unsubscribe('index', by)).rejects.toThrow('still subscribed by a live process');
  await worker.close();
  await record(api, ...changes(2));
  expect((await fixture.command('unsubscribe', 'index')).stdout).toMatch(
    /^Unsubscribed from product_changed\. Cancelled 2 waiting deliveries\.\n.*can't be retried.*\n.*purged.*\n.*prepared stay.*\n.*cancel --destination.*\n$/,
  );
  await record(api, ...changes(1));
  expect(await fixture.count('deliveries')).toBe(2);
  expect((await api.operations.audit()).events).toMatchObject([{ type: 'handler_unsubscribed' }]);
  await fixture.database.query(`DELETE FROM deliveries.deliveries WHERE payload = '{"n": 0}'`);
  await fixture.start([fixture.index()], subscribes);
  expect(await fixture.replay(api)).toMatchObject({ queued: 3 });
});

it('shows what waits for a stopped worker under its handler', async () => {
  await (await fixture.start([fixture.index()], subscribes)).close();
  await record(await fixture.start(), ...changes(3));
  const { operations, url } = await dashboard();
  const { deliveries } = await operations.list(lane);
  expect(deliveries).toMatchObject(Array(3).fill({ ...lane, status: 'pending', orderingKey: null }));
  expect(await operations.count({ channel: 'handlers' })).toMatchObject({ count: 3 });
  expect(await operations.receiver(lane)).toMatchObject({ waiting: 3 });
  expect(await operations.channelStates()).toContainEqual(expect.objectContaining({ channel: 'handlers', waiting: 3 }));
  expect(await operations.show(deliveries[0]!.id)).toMatchObject({ blockedBy: null });
  await expect(operations.sendNow(lane, by)).rejects.toThrow('waits for a process that has its handler');
  await expect(operations.deleteChannel('handlers.incoming', by)).rejects.toThrow('unsubscribe');
  await operations.cancel(deliveries[2]!.id, by);
  for (const path of [
    'now',
    'messages',
    `messages/${deliveries[0]!.id}`,
    'search?q=product_1',
    'api/story?text=product_1',
    'log',
  ]) {
    const { status, html } = await ServedPage.open(url + path);
    expect([path, status, html.match(/.{0,80}incoming/g)]).toEqual([path, 200, null]);
  }
  expect(await operations.begin('cancel', lane, { ...by, startIn: 0 })).toMatchObject({ expected: 2 });
  await fixture.settled();
});

it('shows and retries under its handler what could not be prepared', async () => {
  jest.spyOn(Logger.prototype, 'error').mockImplementation();
  let key: unknown = {};
  await fixture.start([fixture.index({ orderingKey: () => key as string })], subscribes);
  const api = await fixture.start();
  await record(api, ...changes(2));
  await fixture.settled();
  for (const filter of [{}, { channel: 'handlers' }, lane]) {
    expect(await api.operations.failures(filter)).toMatchObject([{ receiver: lane, failed: 2 }]);
  }
  expect(await api.operations.receiver(lane)).toMatchObject({ failed: 2 });
  key = 'all';
  await api.operations.begin('retry', (await api.operations.failures())[0]!.conditions, by);
  await until('both have run', () => fixture.got.length === 2);
});
