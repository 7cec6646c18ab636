import { Injectable, type OnModuleInit } from '@nestjs/common';
import { DeliveryCleaner, DeliveryDrainer, scheduled, succeeded } from 'nest-deliveries';
import { currentVersion } from 'nest-deliveries/migrations';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import { QueueSeam } from '../../../../libs/queue/src';
import { queueImports } from '../../../support/channels/email-queue';
import { Letters } from '../../../support/channels/letters';
import { compileDeliveriesApp } from '../../../support/deliveries-app';
import { handlerOf, orderPaid } from '../../../support/handlers/handlers';
import { report, subscribe } from '../../../support/handlers/named-applications';
import { runBin } from '../../../support/operators/commands';
import { firstLine } from '../../../support/operators/first-line';
import { until } from '../../../support/until';
import { useEnvironments } from './support';

const fixture = useEnvironments();
const { database, deploy, reports } = fixture;
const laptop = { application: 'script', env: 'none' } as const;
const refusal = /belong to production.*NODE_ENV=production.*run: \[\].*"npx nest-deliveries environment development"/;
const order = orderPaid({ orderId: '1' });

let ran: string[];
beforeEach(() => void (ran = []));
const handlerOn = (host: string, name = 'crm') => handlerOf(orderPaid, { name }, () => void ran.push(host));
const command = (...args: string[]) => runBin(args, { DATABASE_URL: database.url });
const pauses = () => database.query('SELECT channel, reason FROM deliveries.delivery_pauses');

/** Lets production run once, which marks the tables. */
const runProduction = async () => (await deploy([handlerOn('production')])).close();

describe("on production's tables, a process outside production", () => {
  it('does not start if it would send, whether production runs, restarts or has been down for days', async () => {
    const production = await deploy([handlerOn('production')]);
    await expect(deploy([handlerOn('laptop')], laptop)).rejects.toThrow(refusal);
    await production.close();
    await expect(deploy([handlerOn('laptop', 'draft')], { ...laptop, paused: true })).rejects.toThrow(refusal);
    await fixture.advance('3d');
    await expect(deploy([Letters], { env: 'staging' })).rejects.toThrow(refusal);
    expect({ reports: (await reports()).length, pauses: await pauses() }).toEqual({ reports: 1, pauses: [] });
  });

  it('records with run: [], and neither drains, subscribes, stores a schedule nor cleans up', async () => {
    const production = await deploy([handlerOn('production')]);
    const nightly = handlerOf(scheduled('0 3 * * *', { timeZone: 'UTC' }), { name: 'nightly' });
    const options = { ...laptop, ...subscribe, run: [], paused: true, retention: { succeeded: '1m' } } as const;
    const { module, recorder } = await deploy([handlerOn('laptop'), nightly], options);
    await recorder.emit(order);
    await fixture.reach(1);
    await production.close();
    await fixture.advance('1h');
    await recorder.emit(order);

    await expect(module.get(DeliveryDrainer).drain()).rejects.toThrow(/belong to production/);
    await module.get(DeliveryCleaner).runOnce();
    expect(await fixture.rows()).toMatchObject([{ status: 'succeeded' }, { status: 'pending', attempts: 0 }]);
    expect([...(await database.query('TABLE deliveries.delivery_schedules')), ...(await pauses())]).toEqual([]);
    expect(await database.query('SELECT FROM deliveries.delivery_handlers WHERE subscribed')).toEqual([]);
    expect(ran).toEqual(['production']);
  });

  it('neither sends by hand nor starts workers in a channel that it opens', async () => {
    const open = (seam: QueueSeam, name: string, workers: number) =>
      seam.open({ name, maxAge: '1h', workers }, { send: async () => succeeded() });
    @Injectable()
    class Opener implements OnModuleInit {
      constructor(private readonly seam: QueueSeam) {}
      onModuleInit = () => void open(this.seam, 'billing', 1);
    }
    const production = await deploy([]);
    await open(production.module.get(QueueSeam), 'billing', 0).sendNext();

    await expect(deploy([Opener], laptop)).rejects.toThrow(refusal);
    const seam = (await deploy([], laptop)).module.get(QueueSeam);
    expect(() => open(seam, 'billing', 1)).toThrow(refusal);
    await expect(open(seam, 'billing', 0).sendNext()).rejects.toThrow(/belong to production/);
    await deploy([Opener], { ...laptop, run: [] });
    expect(await reports()).toMatchObject([{ channels: ['billing'] }, { channels: [] }, { channels: [] }]);
  });

  it('does not migrate', async () => {
    await runProduction();
    await database.query('DELETE FROM deliveries.schema_migrations WHERE version = $1', [currentVersion]);
    await expect(deploy([], { ...laptop, run: [], migrate: true })).rejects.toThrow(
      /belong to production.*"npx nest-deliveries migrate", and then "npx nest-deliveries environment development"/,
    );
    expect((await command('migrate', '--status')).code).toBe(1);
  });

  it('can neither start nor reset with the testing kit, also while production is down', async () => {
    const production = await deploy([handlerOn('production')], { workers: 0 });
    await production.module.get(DeliveryDrainer).drain();
    await production.recorder.emit(order);
    await production.close();
    await fixture.advance('2h');
    const imports = [DeliveriesTestingModule];
    const kitRefusal = /testing kit refuses.*own database/;
    await expect(deploy([handlerOn('test')], { imports })).rejects.toThrow(kitRefusal);
    const unstarted = fixture.keep(await compileDeliveriesApp(database.url, [], { imports }));
    await expect(unstarted.get(DeliveriesTester).reset()).rejects.toThrow(kitRefusal);
    expect(await fixture.rows()).toMatchObject([{ status: 'pending', attempts: 0 }]);
  });

  it('stops sending if the tables were marked while it slept', async () => {
    const asleep = await deploy([handlerOn('laptop')], { ...laptop, pollInterval: '30m' });
    await fixture.advance('2h');
    await runProduction();
    await report(asleep, asleep);
    await asleep.recorder.emit(order);
    await deploy([handlerOn('production')]);
    await fixture.reach(1);
    expect(ran).toEqual(['production']);
    expect(fixture.log).toEqual([expect.stringMatching(/NODE_ENV=production.*has stopped sending/)]);
  });
});

describe('the tables stay unmarked', () => {
  it('beside a fleet without NODE_ENV, also during its restart, and the first line reports the mixture', async () => {
    const fleet = await deploy([handlerOn('fleet')], { env: 'none' });
    const cron = await deploy([handlerOn('cron')], { application: 'cron', workers: 0 });
    await cron.module.get(DeliveryDrainer).drain();
    expect(await firstLine(fixture.database)).toMatch(/apps\/main.* without NODE_ENV=production.*apps\/cron/);
    expect(await command('environment', 'production')).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('apps/main'),
    });

    await fleet.close();
    await fixture.advance('10m');
    await cron.module.get(DeliveryDrainer).drain();
    await (await deploy([handlerOn('fleet')], { env: 'none' })).close();

    await fixture.advance('16m');
    await cron.module.get(DeliveryDrainer).drain();
    await expect(deploy([handlerOn('fleet')], { env: 'none' })).rejects.toThrow(refusal);
  });

  it('if production only records, and a worker without NODE_ENV gets its events', async () => {
    await deploy([handlerOn('worker')], { application: 'worker', env: 'none' });
    const api = await deploy([Letters], { run: [] });
    await api.recorder.emit(order);
    await fixture.advance('16m');
    await report(await deploy([handlerOn('worker')], { application: 'worker', env: 'none' }));
    await fixture.reach(1);
    expect(fixture.log).toEqual([]);
  });

  it('in tests that run with NODE_ENV=production', async () => {
    const { module, recorder } = await deploy([handlerOn('test')], { imports: [DeliveriesTestingModule] });
    await recorder.emit(order);
    await module.get(DeliveriesTester).reset();
    expect(await fixture.rows()).toEqual([]);
  });
});

describe('the command environment', () => {
  it('hands a copy to a developer once its reports have expired, and pauses what waits', async () => {
    await runProduction();
    await (await deploy([handlerOn('production')], { run: [] })).recorder.emit(order);
    const refused = await command('environment', 'development');
    expect(refused).toMatchObject({ code: 1, stderr: expect.stringMatching(/apps\/main.*expires at/) });
    expect((await command('environment')).stdout).toContain('belong to production');

    await fixture.advance('4m');
    const accepted = await command('environment', 'development');
    expect(accepted).toMatchObject({ code: 0, stdout: expect.stringContaining('resume --all') });
    const { module } = await deploy([handlerOn('laptop')], laptop);
    await module.get(DeliveryDrainer).drain();
    expect(ran).toEqual([]);
    await command('resume', '--all');
    await until('the delivery has run', () => ran.length === 1);
    expect((await command('log')).stdout).toContain('environment_set');
  });

  it("keeps a developer's database unmarked under the production image, until it is set to production", async () => {
    await runProduction();
    await command('environment', 'development');
    await runProduction();
    expect(fixture.log).toEqual([expect.stringContaining('"npx nest-deliveries environment production"')]);
    const imports = [DeliveriesTestingModule];
    await fixture
      .keep(await compileDeliveriesApp(database.url, [], { imports }))
      .get(DeliveriesTester)
      .reset();
    await runProduction();
    await (await deploy([handlerOn('laptop')], laptop)).close();
    expect(await pauses()).toEqual([]);

    expect((await command('environment', ' Production')).code).toBe(0);
    await expect(deploy([handlerOn('laptop')], laptop)).rejects.toThrow(refusal);
    expect(await command('environment', 'staging')).toMatchObject({ code: 2, stdout: '' });
  });

  it.each([
    ['production', 'production'],
    ['none', 'development'],
  ] as const)('accepts a release with another entry file, sender and schema, for NODE_ENV %s', async (env, name) => {
    const release = (application: string, from: string, ownSchema?: string) =>
      deploy([], { application, env, ownSchema, imports: queueImports(undefined, { from }) });
    const next = () => release('server', 'new@shop.example', 'shop');
    await (await release('main', 'old@shop.example')).close();
    await expect(next()).rejects.toThrow(`"npx nest-deliveries environment ${name}"`);
    await command('environment', name);
    await (await next()).close();
    await release('main', 'old@shop.example');
  });
});
