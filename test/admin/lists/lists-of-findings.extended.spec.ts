import type { INestApplication } from '@nestjs/common';
import { type DeliveryEvent, DeliveryOperations } from 'nest-deliveries';
import { ReceiverReports } from '../../../libs/monitoring/src/reports/receiver-reports';
import { QueueState } from '../../../libs/operations/src/judging/situation/queue-state';
import { handlerOf } from '../../support/handlers/handlers';
import { compileDeliveriesApp } from '../../support/deliveries-app';
import { record, useApp } from '../../support/fixture';
import { gate, until } from '../../support/until';
import { ServedPage } from '../../support/operators/served-page';
import { type Job, jobOf, jobs } from './fixture';

const several = ['crm', 'search', 'stock', 'tax', 'loyalty'];
let app: INestApplication;
let end: ReturnType<typeof gate>;

async function work({ does }: Job): Promise<void> {
  if (does === 'hang') await end.passed;
  else if (does) throw new TypeError('Closed');
}

const { database } = useApp({
  async tearDown() {
    end.open();
    await app.close();
  },
});

beforeEach(async () => {
  end = gate();
  const handlers = [
    ...several.map((name) => handlerOf(jobOf(name), { name }, work)),
    handlerOf(jobOf('ledger'), { name: 'ledger', orderingKey: ({ key }: Job) => key! }, work),
    handlerOf(jobOf('once'), { name: 'once', maxAttempts: 1 }, work),
  ];
  const admin = { guards: [{ canActivate: () => true }], isOperator: () => true, actor: () => 'ada' };
  const module = await compileDeliveriesApp(database.url, handlers, {
    admin,
    retry: ['1h', '1h'],
    sendTimeout: '1m',
    lease: '2m',
    // Fewer slots than handlers, since only the deliveries of a handler that runs nothing are overdue.
    channels: { handlers: { workers: 2, concurrency: 2 } },
  });
  app = module.createNestApplication({ logger: false });
  await app.listen(0, '127.0.0.1');
});

const count = async (where: string): Promise<number> =>
  (await database.query(`SELECT FROM deliveries.deliveries WHERE ${where}`)).length;

async function run(events: DeliveryEvent[]): Promise<void> {
  const reports = app.get(ReceiverReports);
  const reported = jest.spyOn(reports, 'add');
  await record(app, ...events);
  await until('all were tried', async () => (await count('attempts = 0 OR claim_token IS NOT NULL')) === 0);
  // Other connections see an outcome before its worker has the reply. A report that missed it would come after `letTimePass`.
  await until('the process has counted them', () => reported.mock.calls.length >= events.length);
  reported.mockRestore();
  await reports.flush();
}

/** Moves what has happened so far into the past. Retries stay where they are. */
async function letTimePass(): Promise<void> {
  const earlier = (...columns: string[]): string =>
    columns.map((name) => `${name} = ${name} - interval '20 min'`).join();
  await database.query(`
    UPDATE deliveries.delivery_receivers SET ${earlier('failing_since', 'last_success_at', 'last_failure_at', 'last_retry_at')};
    UPDATE deliveries.deliveries SET ${earlier('created_at', 'waiting_since', 'settled_at')}`);
}

async function firstPage(): Promise<ServedPage> {
  app.get(QueueState).forget();
  return ServedPage.open(`${await app.getUrl()}/admin/deliveries/now`);
}

const allThatWait = async (page: ServedPage): Promise<number> =>
  (await page.follow(/^See all that wait$/)).rows('Deliveries').length;

test('the messages of a situation can be given another status, or none for a retry', async () => {
  const operations = app.get(DeliveryOperations);
  await run(jobs('once', 2, { does: 'throw' }));
  await operations.pause({ channel: 'handlers' }, { actor: 'ada' });
  await record(app, ...jobs('once', 1));
  app.get(QueueState).forget();
  const situation = await operations.situation();
  const { messages } = [situation, ...situation.further].find(({ kind }) => kind === 'paused')!;
  expect(await operations.count(messages!)).toMatchObject({ count: 1 });
  expect(await operations.count({ ...messages, status: 'failed' })).toMatchObject({ count: 2 });
  expect(await operations.preview('retry', { ...messages, status: 'failed' })).toMatchObject({ count: 2 });
  const { status: _, ...others } = messages!;
  expect(await operations.begin('retry', others, { actor: 'ada' })).toMatchObject({ expected: 2 });
  await expect(operations.preview('retry', { state: others.state })).rejects.toThrow('cannot be retried');
});

test('a list whose state is ignored names and counts what its buttons change', async () => {
  await run(jobs('once', 51, { does: 'throw' }));
  const query = 'status=failed&state=running,due,retrying';
  const page = await ServedPage.open(`${await app.getUrl()}/admin/deliveries/messages?${query}`);
  expect(page.heading).toMatch(/^51 failed deliveries Retry all/);
});

describe('a finding whose list has more than it counts promises no number', () => {
  test('for several handlers, as the first line and below it', async () => {
    await run(several.flatMap((name) => jobs(name, 3, { does: 'throw' })));
    await letTimePass();
    await run(several.flatMap((name) => jobs(name, 1)));
    await run(jobs('ledger', 1, { key: 'a', does: 'throw' }));
    const first = await firstPage();
    expect(first.headline).toBe('5 handlers succeed again, 15 deliveries wait');
    expect((await first.follow(/^Run all…$/)).headline).toBe('Run 16 deliveries now?');
    expect(await allThatWait(first)).toBe(16);

    await run(jobs('once', 3, { does: 'throw' }));
    const below = await firstPage();
    expect(below.text).toMatch(/once has given up.*Retry 3 deliveries.*15 deliveries wait/);
    expect(() => below.follow(/15 deliveries/)).toThrow('No link matches');
    expect(await allThatWait(below)).toBe(16);
  });

  test.each([
    ['that are too many to list', 25, 0],
    ['that block others', 1, 2],
  ])('for stuck deliveries %s', async (_, stuck, blocked) => {
    await run(Array.from({ length: stuck }, (_each, nth) => jobOf('ledger')({ key: `${nth}`, does: 'throw' })));
    await run(jobs('ledger', 1, { key: 'fine' }));
    await database.query(`UPDATE deliveries.deliveries SET attempts = 5 WHERE status = 'pending'`);
    await letTimePass();
    await run(jobs('ledger', 1, { key: 'fine' }));
    await run(jobs('ledger', 1, { key: 'new', does: 'throw' }));
    await record(app, ...jobs('ledger', blocked, { key: '0' }));
    const page = await firstPage();
    expect(page.heading).toMatch(new RegExp(` ${stuck} deliver\\w+ \\w+ stuck`));
    expect((await page.follow(/^Run all…$/)).headline).toBe(`Run ${stuck + 1} deliveries now?`);
    expect(await allThatWait(page)).toBe(stuck + blocked + 1);
  });

  test('for a backlog with retries, of which some are due', async () => {
    await run(several.slice(0, 3).flatMap((name) => jobs(name, 1, { does: 'throw' })));
    await record(app, ...several.flatMap((name) => jobs(name, 9, { does: 'hang' })));
    await until('all slots are taken', async () => (await count('claim_token IS NOT NULL')) === 4);
    await database.query(`
      UPDATE deliveries.deliveries SET due_at = now() - interval '5 min' WHERE claim_token IS NULL AND (attempts = 0 OR lane = 'crm')`);
    const page = await firstPage();
    expect(page.headline).toBe('The handlers are behind');
    expect(await allThatWait(page)).toBe(48);
  });
});
