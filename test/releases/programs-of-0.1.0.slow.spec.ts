import { decodeProtectedHeader } from 'jose';
import {
  type Delivery,
  DeliveriesModule,
  DeliveriesOptionsError,
  InvalidDraftError,
  migrateSchema,
  RuntimeChannels,
  type SchemaStatus,
  schemaStatus,
  succeeded,
  TransactionRequiredError,
} from 'nest-deliveries';
import {
  BackchannelLogoutModule,
  type BackchannelLogoutOptions,
  BackchannelLogoutOptionsError,
  sessionRevoked,
  SigningKeyError,
} from 'nest-deliveries/backchannel-logout';
import { EmailSender, type Message } from 'nest-deliveries/email';
import { currentVersion } from 'nest-deliveries/migrations';
import { OutboundHttpModule } from 'nest-deliveries/outbound-http';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import { ScheduleModule } from '@nestjs/schedule';
import { DataSource } from 'typeorm';
import { Issuer, issuer } from '../backchannel-logout/support/issuer';
import { Receipts, startEmailApp } from '../email/support/receipts';
import { createTestCa } from '../support/certificates';
import { startApp, startDeliveriesApp, type TestOptions } from '../support/deliveries-app';
import { useApp } from '../support/fixture';
import { startRelyingParty } from '../support/relying-party';

const { database, onCleanup } = useApp();

async function start(imports: TestOptions['imports'] = []) {
  const app = await startDeliveriesApp(database.url, [], {
    imports: [DeliveriesTestingModule, ...imports],
    sendTimeout: '10s',
    lease: '15s',
  });
  onCleanup(() => app.close());
  return { ...app, tester: app.module.get(DeliveriesTester), channels: app.module.get(RuntimeChannels) };
}

const withoutTypeOrm = () => [
  ScheduleModule.forRoot(),
  DeliveriesModule.forRoot({ connection: database.url, metrics: false }),
  DeliveriesTestingModule,
];

test('migrateSchema and schemaStatus work on a DataSource', async () => {
  const { dataSource } = await start();
  const before: SchemaStatus = await schemaStatus(dataSource, 'outbox');
  expect(before).toEqual({ applied: undefined, needed: currentVersion });
  expect((await migrateSchema(dataSource, 'outbox')).at(-1)!.version).toBe(currentVersion);
  expect(await migrateSchema(dataSource, 'outbox')).toEqual([]);
  expect(await schemaStatus(dataSource, 'outbox')).toEqual({ applied: currentVersion, needed: currentVersion });
});

describe('dataSource and connectionOf', () => {
  test("return the module's DataSource and the QueryRunner of its transaction", async () => {
    const { dataSource, channels, tester } = await start();
    expect(channels.dataSource).toBe(dataSource);
    await tester.dataSource.transaction(async (tx) => {
      expect(channels.connectionOf(tx)).toBe(tx.queryRunner);
      expect(channels.connectionOf(tx.queryRunner!)).toBe(tx.queryRunner);
    });
    expect(() => channels.connectionOf(dataSource.manager)).toThrow(TransactionRequiredError);
    const other = await new DataSource({ type: 'postgres', url: database.url }).initialize();
    onCleanup(() => other.destroy());
    await expect(other.transaction(async (tx) => channels.connectionOf(tx))).rejects.toThrow('another DataSource');
  });

  test('say that a module without TypeORM has none', async () => {
    const app = await startApp({ imports: withoutTypeOrm() });
    onCleanup(() => app.close());
    expect(() => app.get(DeliveriesTester).dataSource).toThrow(DeliveriesOptionsError);
  });
});

test('the limits of payload and recipient apply to compact JSON', async () => {
  const { dataSource, channels } = await start();
  const channel = channels.open({ name: 'sizes', maxAge: '1h' }, { send: async () => succeeded() });
  // Lists of digits grow most when PostgreSQL adds its spaces.
  const ofBytes = (bytes: number) => [10, ...Array.from({ length: bytes / 2 - 2 }, () => 0)];
  const enqueue = (payload: unknown, recipient: unknown) =>
    dataSource.transaction((tx) => channel.enqueue(tx, { destination: 'a', payload, recipient }));
  expect(JSON.stringify(ofBytes(2_048))).toHaveLength(2_048);
  await enqueue(ofBytes(262_144), ofBytes(2_048));
  await expect(enqueue(ofBytes(262_146), 1)).rejects.toThrow(InvalidDraftError);
  await expect(enqueue(1, ofBytes(2_050))).rejects.toThrow(InvalidDraftError);
  await expect(
    enqueue(
      1,
      Array.from({ length: 14 }, () => 1e308),
    ),
  ).rejects.toThrow('with its numbers written out');
  expect(await database.query('SELECT payload, recipient FROM deliveries.deliveries')).toEqual([
    { payload: ofBytes(262_144), recipient: ofBytes(2_048) },
  ]);
});

describe('the logout option signingKey', () => {
  const keys = new Issuer(['ES256', 'EdDSA']);
  const [es256, edDsa] = keys.signingKeys();

  test('signs with the key of each attempt, whatever its algorithm', async () => {
    const ca = await createTestCa();
    const party = await startRelyingParty(await ca.issue({ hosts: ['127.0.0.1'] }), () => keys.trust('shop'));
    onCleanup(() => party.close());
    let key = es256!;
    const options: BackchannelLogoutOptions = {
      issuer,
      signingKey: async () => key,
      clientsOf: async ({ sub }, tx) => {
        const rows = await tx.query<{ id: string }[]>(`SELECT 'shop' AS id WHERE $1 = 'account-1'`, [sub]);
        return rows.map(({ id }) => ({ clientId: id, logoutUri: `${party.origin}/logout` }));
      },
    };
    const imports = [OutboundHttpModule.forRoot({ testMode: { ca: ca.certificate } })];
    const { recorder, tester } = await start([BackchannelLogoutModule.forRoot({ ...options, imports })]);
    const logOut = () =>
      recorder.transaction((tx) => recorder.record(tx, sessionRevoked({ sub: 'account-1', sid: 's' })));
    await logOut();
    await tester.drain();
    await logOut();
    key = edDsa!;
    await tester.drain();
    const tokens = party.arrivals.map(({ token }) => token);
    expect(tokens.map((token) => decodeProtectedHeader(token).alg)).toEqual(['ES256', 'EdDSA']);
    expect(party.arrivals.map(({ verdict }) => verdict)).toEqual(['accepted', 'accepted']);
    expect((await tester.settled()).map(({ status }) => status)).toEqual(['succeeded', 'succeeded']);
  });

  test.each([
    [{ signingKey: () => ({ ...es256!, alg: 'EdDSA' as const }) }, SigningKeyError],
    [{ signingKey: () => undefined as never }, SigningKeyError],
    [{ signingKey: es256 as never }, BackchannelLogoutOptionsError],
    [{ signingKey: () => es256!, signingKeys: () => [es256!] }, BackchannelLogoutOptionsError],
    [{}, BackchannelLogoutOptionsError],
  ])('stops the start if it is unusable: %#', async (given, error) => {
    const imports = [OutboundHttpModule.forRoot()];
    const logout = BackchannelLogoutModule.forRoot({ issuer, clientsOf: () => [], imports, ...given });
    await expect(startApp({ imports: [...withoutTypeOrm(), logout] })).rejects.toThrow(error);
  });
});

/** Has no `tenant`. */
const delivery: Delivery = {
  id: '019b7654-0000-7000-8000-000000000000',
  eventId: '019b7654-0000-7000-8000-000000000001',
  channel: 'email',
  destination: 'a customer',
  payload: {},
  recipient: null,
  orderingKey: null,
  lane: null,
  retriedAt: null,
  deadline: null,
  createdAt: new Date('2026-03-01T08:30:00Z'),
};

test('a composed email has the date of its delivery', async () => {
  const app = await startEmailApp(database.url, undefined);
  onCleanup(() => app.close());
  const receipts = app.module.get(Receipts);
  const email = receipts.message({ ...delivery, payload: receipts.draft('ada@example.com').payload });
  const { id, createdAt } = delivery;
  const message: Message = app.module.get(EmailSender).compose({ id, createdAt }, email as never);
  expect(message.date.toISOString()).toBe('2026-03-01T08:30:00.000Z');
});
