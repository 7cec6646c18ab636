import { randomBytes, randomUUID } from 'node:crypto';
import { EntitySchema, MikroORM } from '@mikro-orm/postgresql';
import { Global, Logger, Module, type ModuleMetadata } from '@nestjs/common';
import { deliveryEvent, DeliveryRecorder, failed, gaveUp } from 'nest-deliveries';
import { EmailModule, EmailQueue, emailSent, nodemailerTransport, queuedEmail } from 'nest-deliveries/email';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import { ClsModule, ClsService } from 'nestjs-cls';
import { LoggerModule, Logger as PinoLogger } from 'nestjs-pino';
import { pinoHttp, withLogFields } from '../../docs/integrations/pino';
import { withRequestContext, withRowLevelSecurity } from '../../docs/integrations/tenants';
import { handlerOf, orderPaid, orders, useHandlers } from '../../support/handlers/handlers';
import { hostDatabase, startApp } from '../../support/deliveries-app';
import { record } from '../../support/fixture';
import { until } from '../../support/until';
import { once } from './support';

// Runs the code that docs/handlers/integrations.md shows.

const fixture = useHandlers();
const start = async (metadata: ModuleMetadata) => ({
  recorder: fixture.keep(await startApp(metadata)).get(DeliveryRecorder),
});

it('changes the rows of each event’s tenant, and no others, under row-level security', async () => {
  const url = Object.assign(new URL(fixture.database.url), {
    username: `shop_${randomUUID().slice(0, 8)}`,
    password: 'a',
  });
  const role = url.username;
  await fixture.database.query(`
    CREATE ROLE ${role} LOGIN PASSWORD 'a' IN ROLE pg_read_all_data, pg_write_all_data;
    CREATE TABLE invoices AS SELECT n::text AS tenant, '' AS paid_by FROM generate_series(0, 19) n;
    ALTER TABLE invoices ENABLE ROW LEVEL SECURITY;
    CREATE POLICY own ON invoices USING (tenant = current_setting('app.tenant', true))`);
  fixture.keep({ close: () => fixture.database.query(`DROP ROLE ${role}`) });
  const paid = deliveryEvent<{ tenantId: string }>('paid');
  const handler = handlerOf(paid, { name: 'invoice', transactional: true, maxAttempts: 1 }, ({ tenantId }, { tx }) =>
    tx.query('UPDATE invoices SET paid_by = paid_by || $1', [tenantId]),
  );
  const app = await start({
    imports: [hostDatabase(String(url)), ClsModule.forRoot({ global: true }), ...withRowLevelSecurity()],
    providers: [handler],
  });
  await record(app, paid({ tenantId: '' }), ...Array.from({ length: 20 }, (_, n) => paid({ tenantId: String(n) })));
  expect((await fixture.ended()).filter(({ status }) => status === 'failed')).toHaveLength(1);
  expect(await fixture.database.query('SELECT FROM invoices WHERE paid_by = tenant')).toHaveLength(20);
});

it('gives reactions and batches their tenant, and sends queued emails, under row-level security', async () => {
  const paid = deliveryEvent<{ tenantId: string }>('paid');
  const seen: string[] = [];
  const note = (handler: string, tenantId: string) =>
    void seen.push(`${handler} of ${tenantId} as ${app.get(ClsService).get<string>('tenantId')}`);
  const inBatches = {
    name: 'batch',
    batchSize: 10,
    batchRetries: false,
    tenant: ({ tenantId }: { tenantId: string }) => tenantId,
  };
  const sendMail = jest.fn(async () => ({}));
  const email = EmailModule.forRoot({
    encryptionKeys: `1:${randomBytes(32).toString('base64')}`,
    transport: nodemailerTransport({ sendMail }),
    from: 'shop@example.com',
  });
  const modules = [hostDatabase(fixture.database.url), ClsModule.forRoot({ global: true }), ...withRowLevelSecurity()];
  const app = await startApp({
    imports: [...modules, email, DeliveriesTestingModule],
    providers: [
      handlerOf(paid, { name: 'invoice' }, () => failed('no_address')),
      handlerOf(gaveUp(paid, 'invoice'), { name: 'reaction' }, ({ payload }) => note('reaction', payload.tenantId)),
      handlerOf(paid, inBatches, (batch: any) => {
        for (const { tenantId } of batch) note('batch', tenantId);
      }),
    ],
  });
  fixture.keep(app);

  await app.get(DeliveryRecorder).emit(['a', 'b'].map((tenantId) => paid({ tenantId })));
  await app.get(EmailQueue).sendMail({ to: 'ada@example.com', subject: 'Hello', text: 'Hello' });
  await app.get(DeliveriesTester).drain();

  expect({ seen: seen.toSorted(), emails: sendMail.mock.calls.length }).toEqual({
    seen: ['batch of a as a', 'batch of b as b', 'reaction of a as a', 'reaction of b as b'],
    emails: 1,
  });
});

it('gives reactions to queued emails the tenant in data, under row-level security', async () => {
  const seen: string[] = [];
  const note =
    (handler: string) =>
    async (_: unknown, { tx }: any) => {
      const [{ tenant }] = await tx.query(`SELECT current_setting('app.tenant') AS tenant`);
      seen.push(`${handler} as ${tenant}`);
    };
  const refusal = Object.assign(new Error('Refused'), { command: 'RCPT TO', responseCode: 550 });
  const email = EmailModule.forRoot({
    encryptionKeys: `1:${randomBytes(32).toString('base64')}`,
    transport: nodemailerTransport({
      sendMail: async ({ to }) => (to.startsWith('gone') ? Promise.reject(refusal) : {}),
    }),
    from: 'shop@example.com',
  });
  const modules = [hostDatabase(fixture.database.url), ClsModule.forRoot({ global: true }), ...withRowLevelSecurity()];
  const options = { transactional: true, maxAttempts: 1 } as const;
  const app = await startApp({
    imports: [...modules, email],
    providers: [
      handlerOf(emailSent(queuedEmail, 'email-queue'), { ...options, name: 'sent' }, note('sent')),
      handlerOf(gaveUp(queuedEmail, 'email-queue'), { ...options, name: 'lost' }, note('lost')),
    ],
  });
  fixture.keep(app);

  const emails = app.get(EmailQueue);
  await emails.sendMail({ to: 'ada@example.com' }, { data: { tenantId: 'a' } });
  await emails.sendMail({ to: 'gone@example.com' }, { data: { tenantId: 'b' } });
  await emails.sendMail({ to: 'without-tenant@example.com' });
  await fixture.ended();

  expect(seen.toSorted()).toEqual(['lost as b', 'sent as a']);
  const failures = await fixture.database.query(
    `SELECT lane FROM deliveries.deliveries WHERE status = 'failed' ORDER BY 1`,
  );
  expect(failures).toEqual([{ lane: 'email-queue' }, { lane: 'sent' }]);
});

it('gives each attempt its own EntityManager of MikroORM, which joins a handler’s transaction', async () => {
  process.env.DATABASE_URL = fixture.database.url;
  await fixture.database.query('CREATE TABLE note (id text PRIMARY KEY)');
  const Note = new EntitySchema<{ id: string }>({ name: 'Note', properties: { id: { type: 'text', primary: true } } });
  const orm = fixture.keep(
    await MikroORM.init({
      clientUrl: fixture.database.url,
      entities: [Note],
      allowGlobalContext: false,
      schemaGenerator: { ignoreSchema: ['deliveries'] },
    }),
  );
  const managers = new Set<unknown>();
  const providers = ['plain', 'atomic'].map((name) =>
    handlerOf(orderPaid, { name, transactional: name === 'atomic', maxAttempts: 1 }, async ({ orderId }) => {
      managers.add(orm.em.getContext());
      orm.em.create(Note, { id: `${name} ${orderId}` });
      await orm.em.flush();
      if (orderId === '1') throw new Error('after the flush');
    }),
  );
  const provided = [{ provide: MikroORM, useValue: orm }];
  @Global()
  @Module({ providers: provided, exports: provided })
  class OrmModule {}
  await record(await start({ imports: [OrmModule, ...withRequestContext()], providers }), ...orders(2));
  await fixture.ended();
  expect(managers.size).toBe(4);
  const notes = await fixture.database.query('SELECT id FROM note ORDER BY id');
  expect(notes.map(({ id }) => id)).toEqual(['atomic 0', 'plain 0', 'plain 1']);
});

describe('a failure in the log', () => {
  beforeAll(() => jest.restoreAllMocks());
  const crm = handlerOf(orderPaid, { name: 'crm' }, () => {
    new Logger('Crm').log('Calling');
    const cause = Object.assign(new Error('reset'), { code: 'ECONNRESET', headers: { authorization: 'CANARY' } });
    throw new RangeError('No answer from https://a:CANARY@crm.example', { cause });
  });

  it('has the field err with nestjs-pino, and the handler’s own lines name the delivery', async () => {
    const lines: any[] = [];
    const pino = LoggerModule.forRoot({ pinoHttp: [pinoHttp, { write: (line) => void lines.push(JSON.parse(line)) }] });
    const app = await fixture.start([crm], {
      ...once,
      handlers: { structuredErrors: true, around: withLogFields },
      imports: [pino],
    });
    app.module.useLogger(app.module.get(PinoLogger));
    await record(app, ...orders(1));
    const fields = { handler: 'crm', deliveryId: (await fixture.deliveries())[0]!.id };
    expect(await until('it is logged', () => lines.find(({ level }) => level === 50))).toMatchObject({
      ...fields,
      attempt: 1,
      msg: expect.stringMatching(/^Handler "crm" failed .*RangeError.*ECONNRESET\)$/),
      err: { type: 'RangeError', code: 'ECONNRESET', stack: expect.stringContaining('recipes.slow.spec.ts') },
    });
    expect(lines.find(({ msg }) => msg === 'Calling')).toMatchObject(fields);
    expect(JSON.stringify(lines)).not.toContain('CANARY');
  });

  it('is a string by default', async () => {
    const entries: unknown[] = [];
    const app = await fixture.start([crm], once);
    app.module.useLogger({ log: () => 0, warn: () => 0, error: (entry: unknown) => entries.push(entry) });
    await record(app, ...orders(1));
    expect(await until('it is logged', () => entries[0])).toMatch(/^Handler "crm" failed .*RangeError.*\n +at /);
  });

  it('reaches a logger that takes only text, even with structuredErrors', async () => {
    const lines: string[] = [];
    const app = await fixture.start([crm], { ...once, handlers: { structuredErrors: true } });
    app.module.useLogger({ log: () => 0, warn: () => 0, error: (line: string) => lines.push(line.trim()) });
    await record(app, ...orders(1));
    expect(await until('it is logged', () => lines[0])).toContain('RangeError: No answer');
  });
});
