import { Injectable, type OnModuleInit } from '@nestjs/common';
import { DeliveriesOptionsError, DeliveryDrainer, DeliveryRecorder } from 'nest-deliveries';
import { DeliveriesTestingModule } from 'nest-deliveries/testing';
import { queueImports } from '../../../support/channels/email-queue';
import { Letters } from '../../../support/channels/letters';
import { grantsOf } from '../../../support/documented-grants';
import { handlerOf, orderPaid } from '../../../support/handlers/handlers';
import { until } from '../../../support/until';
import { type Deployed, useEnvironments } from './support';

const fixture = useEnvironments();
const { deploy, reports } = fixture;
const crm = handlerOf(orderPaid, { name: 'crm' });
const staging = { ownSchema: 'staging' };
const sending = (application: string, from: string, options: Deployed = {}) =>
  deploy([], { application, imports: queueImports(undefined, { from }), ...options });

async function urlOfRecordingRole(): Promise<string> {
  const role = `${fixture.database.name}_web`;
  const grants = grantsOf('rights-of-recording', 'web', role);
  await fixture.database.query([`CREATE ROLE ${role} LOGIN PASSWORD 'x'`, ...grants].join(';'));
  fixture.onCleanup(() => fixture.database.query(`DROP OWNED BY ${role}; DROP ROLE ${role}`));
  return Object.assign(new URL(fixture.database.url), { username: role, password: 'x' }).href;
}

describe('a new environment with its own schema', () => {
  @Injectable()
  class Seed implements OnModuleInit {
    constructor(private readonly recorder: DeliveryRecorder) {}

    async onModuleInit() {
      await this.recorder.emit(orderPaid({ orderId: 'seeded' }));
    }
  }

  it('is refused before it records, leaves no report, and is refused again while production is down', async () => {
    const production = await deploy([crm, Letters]);
    await expect(deploy([crm, Seed], staging)).rejects.toThrow(DeliveriesOptionsError);
    await expect(deploy([Letters], staging)).rejects.toThrow(/"public".*"staging".*channel "letters".*option schema/);
    await production.close();
    await fixture.advance('23h');
    await expect(deploy([crm], { ...staging, application: 'worker' })).rejects.toThrow(/handler "crm"/);
    expect(await reports()).toMatchObject([{ application_schema: 'public' }]);
    expect(await fixture.rows()).toEqual([]);

    await fixture.advance('2h');
    await deploy([crm], staging);
  });

  it('is refused at its drain if it has no workers', async () => {
    await deploy([crm]);
    const { module } = await deploy([crm], { ...staging, workers: 0 });
    await expect(module.get(DeliveryDrainer).drain()).rejects.toThrow(/handler "crm"/);
    const restarted = await deploy([crm], { ...staging, workers: 0 });
    await expect(restarted.module.get(DeliveryDrainer).drain()).rejects.toThrow(/handler "crm"/);
  });

  it('is refused as a worker, although its entry script has started as a web server', async () => {
    const url = await urlOfRecordingRole();
    await deploy([crm, Letters]);
    await deploy([crm], { ...staging, run: [] });
    await deploy([Letters], { ...staging, workers: 0 });
    await deploy([], staging);
    await expect(deploy([crm], { ...staging, url })).rejects.toThrow('lacks rights');
    await expect(deploy([crm], staging)).rejects.toThrow(/handler "crm"/);

    const blog = { application: 'blog', ownSchema: 'blog' };
    await deploy([Letters], { ...blog, run: [] });
    await expect(deploy([Letters], blog)).rejects.toThrow(/channel "letters"/);
  });

  it('never keeps production from starting again, however long that was down', async () => {
    await (await deploy([crm])).close();
    await fixture.advance('3d');
    await deploy([crm], staging);
    await deploy([crm]);
    expect(await reports()).toHaveLength(2);
  });

  it('is refused, or the other is, if both start for the first time at once', async () => {
    let arrived = 0;
    class Gate {
      async onApplicationBootstrap() {
        arrived += 1;
        await until('both have passed the first check', () => arrived === 2);
      }
    }
    const options = { env: 'none', migrate: false } as const;
    const first = deploy([crm, Gate], options);
    await until('the first waits', () => arrived === 1);
    const starts = await Promise.allSettled([first, deploy([crm, Gate], { ...options, ...staging })]);
    expect(starts.map(({ status }) => status).toSorted()).toEqual(['fulfilled', 'rejected']);
    expect(await reports()).toHaveLength(1);
  });

  it('starts if it runs other handlers, only records, or has its own tables', async () => {
    await deploy([crm]);
    await deploy([handlerOf(orderPaid, { name: 'invoices' })], { ownSchema: 'billing' });
    await deploy([crm], { ownSchema: 'api', run: [] });
    await deploy([crm], { ...staging, schema: 'staging_deliveries', migrate: true });
    expect(fixture.log).toEqual([]);
  });

  it('never keeps production from starting if it came first from outside production', async () => {
    await deploy([crm], { ...staging, env: 'staging' });
    await deploy([crm]);
    expect(fixture.log).toEqual([
      expect.stringMatching(/"staging".*"public".*handler "crm".*option schema/),
      expect.stringContaining('sends without NODE_ENV=production'),
    ]);
  });

  it('is no newcomer once it has reported, so a handler can move to it', async () => {
    await deploy([crm]);
    const billing = { application: 'billing', ownSchema: 'billing' };
    await (await deploy([], billing)).close();
    await deploy([crm], billing);
    expect(await reports()).toHaveLength(3);
  });
});

describe('a new application with its own sender', () => {
  it("is refused if either would send the other one's emails", async () => {
    const shop = await sending('shop', 'hello@shop.example');
    const refusal = /hello@shop\.example.*hello@blog\.example.*option schema/;
    await expect(sending('blog', 'hello@blog.example')).rejects.toThrow(refusal);
    await expect(sending('blog', 'hello@blog.example', { run: [] })).rejects.toThrow(refusal);
    await shop.close();
    await expect(sending('blog', 'hello@blog.example', { env: 'none', run: [] })).rejects.toThrow(refusal);
    expect(await reports()).toHaveLength(1);
  });

  it('is refused beside an application whose role only records', async () => {
    const url = await urlOfRecordingRole();
    await sending('shop', 'hello@shop.example', { url, workers: 0 });
    await expect(sending('blog', 'hello@blog.example')).rejects.toThrow(/hello@shop\.example/);
  });

  it('starts with the sender to which an API and a worker have changed today', async () => {
    for (const name of ['api', 'worker']) await (await sending(name, 'old@shop.example')).close();
    for (const name of ['api', 'worker']) await sending(name, 'new@shop.example');
    await sending('weekly-report', 'new@shop.example');
    expect(fixture.log).toEqual([]);
  });

  it('starts after a weekend if it has started before', async () => {
    const runJob = async () => (await sending('report', 'reports@shop.example', { run: [] })).close();
    await (await sending('main', 'reports@shop.example')).close();
    await runJob();
    await fixture.advance('3d');
    await sending('main', 'hello@shop.example');
    expect(await reports()).toHaveLength(1);
    await runJob();
  });

  it('starts if one deployment changes the sender and gives a web server its first workers', async () => {
    await sending('api', 'old@shop.example', { run: [] });
    await sending('worker', 'old@shop.example');
    await sending('api', 'new@shop.example');
    expect(await reports()).toHaveLength(3);
  });

  it('is not compared with tests that use the testing kit', async () => {
    const imports = [...queueImports(undefined, { from: 'test@shop.example' }), DeliveriesTestingModule];
    await deploy([], { application: 'jest', env: 'none', imports });
    await sending('main', 'dev@shop.example', { env: 'none' });
    await deploy([], { application: 'jest-worker', env: 'none', imports });
    expect(fixture.log).toEqual([]);
  });
});
