// The set-ups of docs/operations/database.md, behind PgBouncer with the limit of Supabase's small sizes.
/* oxlint-disable jest/no-standalone-expect -- `testWithPgBouncer` declares the tests */
import { writeFileSync } from 'node:fs';
import { chmod, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { DynamicModule } from '@nestjs/common';
import { ScheduleModule } from '@nestjs/schedule';
import type { TestingModule } from '@nestjs/testing';
import {
  DeliveriesHealthIndicator,
  DeliveriesModule,
  deliveryEvent,
  DeliveryOperations,
  DeliveryRecorder,
} from 'nest-deliveries';
import { DataSource } from 'typeorm';
import { runCommand } from '../../../support/operators/commands';
import { withBothModes, withSessionMode } from '../../../docs/guides/small-pooler';
import { handlerOf } from '../../../support/handlers/handlers';
import { hostDatabase, startApp } from '../../../support/deliveries-app';
import { useApp } from '../../../support/fixture';
import { until } from '../../../support/until';
import { startPgBouncer, testWithPgBouncer } from '../../../support/servers/pgbouncer';
import { spyOnLog } from './spy-on-log';

const fixture = useApp();
afterEach(() => jest.restoreAllMocks());

const paid = deliveryEvent<{ order: number }>('order_paid');

async function startSessionPooler(): Promise<string> {
  const settings = ['pool_mode = session', 'max_client_conn = 15'];
  return fixture.keep(await startPgBouncer(fixture.database.url, { serverConnections: 15, settings })).url;
}

/** Starts a process, and waits until it listens. */
async function start(imports: DynamicModule[]): Promise<TestingModule> {
  const providers = [handlerOf(paid, { name: 'ship', transactional: true })];
  const app = fixture.keep(await startApp({ imports: [ScheduleModule.forRoot(), ...imports], providers }));
  const health = app.get(DeliveriesHealthIndicator);
  await until('it listens', async () => (await health.readiness()).deliveries['listen'] === 'listening');
  return app;
}

/** Fills the operators' pool, and then serves three bursts of 24 orders. Returns the errors of those that failed. */
async function serveOrders(app: TestingModule): Promise<string[]> {
  const order = (number: number) =>
    app.get(DataSource).transaction((tx) => app.get(DeliveryRecorder).record(tx, paid({ order: number })));
  const errors: string[] = [];
  for (let burst = 0; burst < 3; burst += 1) {
    const reads = await Promise.allSettled(Array.from({ length: 6 }, () => app.get(DeliveryOperations).list({})));
    const orders = await Promise.allSettled(Array.from({ length: 24 }, (_, number) => order(number)));
    for (const result of [...reads, ...orders]) if (result.status === 'rejected') errors.push(String(result.reason));
  }
  return errors;
}

testWithPgBouncer('the default pools do not fit into a session pooler with 15 clients', async () => {
  const app = await start([hostDatabase(await startSessionPooler()), DeliveriesModule.forRoot()]);
  expect(await serveOrders(app)).toContainEqual(expect.stringContaining('max_client_conn'));
});

testWithPgBouncer('the smaller pools of the manual fit, and leave room for a command', async () => {
  const log = spyOnLog();
  const url = await startSessionPooler();
  const app = await start(withSessionMode(url));
  expect(await serveOrders(app)).toEqual([]);
  await fixture.reach(72);
  expect(await runCommand(['migrate'], url)).toMatchObject({ code: 0 });
  expect(log.join('\n')).not.toMatch(/transaction mode|no free connection/);
});

testWithPgBouncer('three processes fit if only LISTEN uses session mode', async () => {
  const transactionPooler = fixture.keep(await startPgBouncer(fixture.database.url, { serverConnections: 15 }));
  const sessionUrl = await startSessionPooler();
  const errors: string[] = [];
  for (let count = 0; count < 3; count += 1) {
    errors.push(...(await serveOrders(await start(withBothModes(transactionPooler.url, sessionUrl)))));
  }
  expect(errors).toEqual([]);
  await fixture.reach(3 * 72);
});

testWithPgBouncer("PgBouncer's refusal of a rotated password is logged as a refusal", async () => {
  const folder = await mkdtemp(join(tmpdir(), 'users-'));
  fixture.onCleanup(() => rm(folder, { recursive: true }));
  const usersFile = join(folder, 'users.txt');
  const { username } = new URL(fixture.database.url);
  const setPassword = (password: string): void => writeFileSync(usersFile, `"${username}" "${password}"\n`);
  setPassword('of-last-year');
  // PgBouncer may run as another user.
  await chmod(folder, 0o755);
  const settings = ['auth_type = scram-sha-256', `auth_file = ${usersFile}`];
  const pooler = fixture.keep(await startPgBouncer(fixture.database.url, { settings }));
  const url = pooler.url.replace('@', ':of-last-year@');
  const log = spyOnLog();
  await start([DeliveriesModule.forRoot({ connection: url, listen: { connection: fixture.database.url } })]);

  setPassword('of-this-year');
  await pooler.restart();

  const line = await until('it is reported', () => log.find((text) => text.includes('rejects the login')));
  expect(line).toMatch(/^PostgreSQL rejects the login of the workers \(08P01\)\..* SASL authentication failed\.$/);
  const { stdout } = await runCommand(['doctor'], url);
  expect(stdout).toMatch(/rejects the login: SASL authentication failed\.\s+Correct the user or the password/);
  expect(log.join() + stdout).not.toContain('of-last-year');
});
