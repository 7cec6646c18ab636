import { type DeliveriesOptions, succeeded } from 'nest-deliveries';
import { Webhooks } from 'nest-deliveries/webhooks';
import { generateKeyPairSync } from 'node:crypto';
import { rarePolls } from '../../support/deliveries-app';
import { startMailSink } from '../../support/mail-sink';
import { createTestDatabase, type TestDatabase } from '../../support/test-database';
import { until } from '../../support/until';
import { backOffice, effectsSql, effectsTable, senders, store } from './back-office';
import { bookings, messageOf, subscribe } from './bookings';
import { emailQueueOf, type View, viewCounter } from './campaign';
import { type Release, withCatchUps, withHousekeeping, withPayouts, withStudio } from '../../support/releases/checkout';
import { copyOfRestored, type Message, moveTimes, readFixture, readRows, restore, type Rows } from './fixture';
import { housekeeping } from './housekeeping';
import { Letters, withFormat } from './moved';
import { payouts } from './payouts';
import { startReceiver } from './receiver';
import { saleEvents } from './release-api';
import { describeSchema } from './schema';
import { shipping } from './shipping';
import { channelOf, keyringOf, patient, type Shop, startShop } from './shop';
import { studio } from './studio';
import { verifiedLogout, verifiedWebhook } from './verify';

const logoutKeys = {
  ES256: generateKeyPairSync('ec', { namedCurve: 'P-256' }),
  RS256: generateKeyPairSync('rsa', { modulusLength: 2_048 }),
};

const sorted = <T>(list: readonly T[]): T[] =>
  list.toSorted((a, b) => JSON.stringify(a).localeCompare(JSON.stringify(b)));

let newestSchema: Promise<string[]> | undefined;

async function describeNewest(): Promise<string[]> {
  const fresh = await createTestDatabase();
  try {
    return await describeSchema(fresh);
  } finally {
    await fresh.drop();
  }
}

export type Installation = Awaited<ReturnType<typeof installationOf>>;

/**
 * The database that a release left behind, its receivers, and today's application.
 *
 * @param template a restored database of the release to copy
 */
export async function installationOf(release: Release, template?: TestDatabase) {
  const fixture = readFixture(release);
  const database = await (template ? copyOfRestored(template) : restore(release));
  const openedAt = Date.now();
  const rowsBefore = await readRows(database);
  const statusByPath = new Map<string, number>();
  const receiver = await startReceiver(({ path }) => [statusByPath.get(path) ?? 200]);
  const mail = await startMailSink();
  const handled: Message[] = [];
  const batchCalls: View[][] = [];
  const channels = ['parcels', 'paused', 'slow'].map((to) =>
    channelOf(to, ({ id, payload }) => (handled.push({ to, id, content: payload.text }), succeeded())),
  );
  const providers = fixture.backOffice ? [...channels, ...backOffice()] : channels;
  if (fixture.bookings) providers.push(bookings(handled));
  if (withHousekeeping.includes(release)) providers.push(housekeeping(handled));
  if (withStudio.includes(release)) providers.push(studio(handled));
  if (withCatchUps.includes(release)) {
    providers.push(shipping((parcel) => void handled.push(messageOf('shipping', parcel))));
  }
  if (withPayouts.includes(release)) providers.push(payouts((to, job) => void handled.push(messageOf(to, job))));
  if (fixture.moved) providers.push(Letters);
  if (fixture.campaign) providers.push(viewCounter(handled, batchCalls));
  if (fixture.backOffice) await database.query(effectsTable);
  const effects = async (): Promise<Message[]> => (fixture.backOffice ? database.query<Message>(effectsSql) : []);
  const signingKeys = () => Object.entries(logoutKeys).map(([alg, { privateKey }]) => ({ kid: alg, alg, privateKey }));
  const running: Shop[] = [];

  async function start(options: DeliveriesOptions = {}, keyring = keyringOf('newer', 'older')): Promise<Shop> {
    const features = {
      smtpUrl: mail.url,
      keyring,
      endpoints: fixture.moved ? withFormat() : saleEvents(),
      logoutKeys: { signingKeys },
      receive: senders,
      ...(fixture.campaign && { emailQueue: emailQueueOf(mail.url, 'newer', 'older') }),
    };
    const all = { migrate: false, ...patient, ...(fixture.bookings && subscribe), ...options };
    const shop = await startShop(database.url, all, providers, features);
    running.push(shop);
    return shop;
  }

  const stop = (): Promise<unknown> => Promise.all(running.splice(0).map(({ module }) => module.close()));

  /**
   * Everything that has arrived, after checking its signatures. The messages of each receiver are in the order of
   * arrival.
   */
  async function arrived(): Promise<Message[]> {
    const { publicKey } = logoutKeys[fixture.logoutAlg as keyof typeof logoutKeys];
    const requests = receiver.requests.map(async (request) =>
      request.path === '/logout'
        ? verifiedLogout(request, publicKey)
        : verifiedWebhook(request, fixture.secrets[request.path]!),
    );
    const mails = mail.arrivals.map(({ messageId, subject }) => ({
      to: 'email',
      id: messageId.replaceAll(/^<|@.*$/g, ''),
      content: subject,
    }));
    return [...handled, ...mails, ...(await effects()), ...(await Promise.all(requests))];
  }

  async function stopAfter(messages: readonly Message[]): Promise<void> {
    const count = async (): Promise<number> =>
      handled.length + mail.arrivals.length + receiver.requests.length + (await effects()).length;
    // The comparison below says which are missing.
    await until('all messages have arrived', async () => (await count()) >= messages.length).catch(() => {});
    await stop();
    expect(sorted(await arrived())).toEqual(sorted(messages));
  }

  /** An application that migrates at startup also reports itself. */
  function isReportOfNewProcess(table: string, row: Rows[string][number]): boolean {
    if (table === 'delivery_applications' || table === 'email_transports') {
      return !rowsBefore[table]?.some(({ application }) => application === row.application);
    }
    const isReport = ['delivery_processes', 'delivery_retentions'].includes(table);
    return isReport && !rowsBefore.delivery_processes?.some(({ id }) => id === (row.id ?? row.process_id));
  }

  return {
    fixture,
    database,
    receiver,
    /** What the receiver answers instead of 200. */
    statusByPath,
    mail,
    batchCalls,
    start,
    stop,
    arrived,

    /** Checks a database that was migrated, before an application has used it. */
    async expectWhole(): Promise<void> {
      expect(await describeSchema(database)).toEqual(await (newestSchema ??= describeNewest()));
      const rows = await readRows(database);
      const { schema_migrations: _, ...tables } = afterConversions(
        release === '0.1.0' ? converted(rowsBefore) : rowsBefore,
      );
      for (const [table, before] of Object.entries(tables)) {
        // Later migrations may add columns. A purge gets a new id, to which nothing refers.
        const columns = Object.keys(before[0] ?? {}).filter((name) => table !== 'delivery_purges' || name !== 'id');
        const valuesOf = (row: Rows[string][number]) => Object.fromEntries(columns.map((name) => [name, row[name]]));
        const after = rows[table]!.filter((row) => !isReportOfNewProcess(table, row));
        expect({ [table]: sorted(after.map(valuesOf)) }).toEqual({ [table]: sorted(before.map(valuesOf)) });
      }
    },

    /** Operators can read each stored delivery, and a customer can read the message of each webhook. */
    async expectEachOpens(): Promise<void> {
      const { operations, module } = await start({ workers: 0, ...rarePolls });
      for (const { id } of fixture.rows.deliveries!) expect(await operations.show(id)).toMatchObject({ id });
      const webhooks = await database.query<{ tenant: string; message: string }>(
        `SELECT tenant, 'msg_' || replace(payload->>'message', '-', '') AS message
         FROM deliveries.deliveries WHERE channel = 'webhooks'`,
      );
      expect(webhooks).not.toEqual([]);
      for (const { tenant, message } of webhooks) {
        const open = async () => (await module.get(Webhooks).of(tenant).message(message)).body;
        // The messages of 0.1.0 are converted after the start.
        expect(JSON.parse(await until(`${message} opens`, open))).toBeInstanceOf(Object);
      }
      await stop();
    },

    /**
     * All rows and sequences, without what differs between two equal upgrades: their time, their process and the
     * database's oids.
     */
    async contents(): Promise<string> {
      const { database_identity: _, ...rows } = await readRows(database);
      const identity = await database.query(`SELECT table_oid = tableoid AND database_oid = d.oid AS own
        FROM deliveries.database_identity, LATERAL (SELECT oid FROM pg_database WHERE datname = current_database()) d`);
      const sequences = await database.query(
        `SELECT sequencename, last_value FROM pg_sequences WHERE schemaname = 'deliveries' ORDER BY 1`,
      );
      const tables = Object.entries(rows).map(([table, all]) => [
        table,
        all.filter((row) => !isReportOfNewProcess(table, row)),
      ]);
      const before = JSON.stringify(rowsBefore);
      return JSON.stringify([identity, sequences, tables]).replaceAll(/\d{4}-[\d-]+T[\d:.]+\+00:00/g, (time) =>
        Date.parse(time) >= openedAt && Date.parse(time) <= Date.now() && !before.includes(time) ? 'now' : time,
      );
    },

    /**
     * With applications running: what was due is sent, the rest when its time has come, each message once and in its
     * order.
     */
    async expectDrained(): Promise<void> {
      await stopAfter(fixture.due);
      // Not a whole number of minutes, since times are part of some primary keys.
      await moveTimes(database, -30 * 60_000 - 1);
      const shop = await start(rarePolls);
      const { operations } = shop;
      const { stored = [], sequences = [] } = fixture.backOffice ?? {};
      for (const note of stored) expect(await store(shop, note)).toEqual(['duplicate', 'duplicate', 'duplicate']);
      await operations.resume({ channel: 'paused' }, { actor: 'test' });
      for (const id of fixture.failed) await operations.retry(id, { actor: 'test' });
      await stopAfter([...fixture.due, ...fixture.later]);
      expect(await database.query('SELECT id FROM deliveries.delivery_replays WHERE ended_at IS NULL')).toEqual([]);
      expect(await database.query(`SELECT id FROM deliveries.deliveries WHERE status = 'pending'`)).toEqual([]);
      const key = handled.filter(({ id, content }) => id === fixture.failed[0] || content === 'behind a failed one');
      expect(key.map(({ content }) => content)).toEqual(['fails', 'behind a failed one']);
      const all = await arrived();
      const asArrived = (sequence: Message[]) => all.filter(({ id }) => sequence.some((each) => each.id === id));
      expect(sequences.map(asArrived)).toEqual(sequences);
      if (fixture.bookings) expect(asArrived(fixture.bookings.inOrder)).toEqual(fixture.bookings.inOrder);
    },

    async close(): Promise<void> {
      await stop();
      receiver.close();
      await mail.close();
      await database.drop();
    },
  };
}

const hasLostKey = (row: Rows[string][number]): boolean => row.dedupe_key === null && row.dedupe_digest !== null;

/** Of the rows that steps 66 and 78 convert, the large fixtures have holds with a tenant, and a lost dedupe key. */
const afterConversions = (rows: Rows): Rows => ({
  ...rows,
  deliveries: rows.deliveries!.map((row) => (hasLostKey(row) ? { ...row, deadline: null } : row)),
  delivery_lanes: rows.delivery_lanes!.map((row) => ({ ...row, tenant: '' })),
});

/** The rows of 0.1.0 as later tables hold them. */
function converted({
  deliveries,
  delivery_pauses: pauses,
  webhook_endpoints,
  webhook_namespaces,
  ...same
}: Rows): Rows {
  const toEndpoints = deliveries!.filter(({ channel }) => channel === 'webhooks');
  return {
    ...same,
    deliveries: deliveries!.map((row) =>
      toEndpoints.includes(row)
        ? { ...row, payload: { message: row.id }, tenant: row.recipient.tenant }
        : { ...row, tenant: row.lane },
    ),
    webhook_messages: toEndpoints.map(({ id, recipient }) => ({ id, tenant: recipient.tenant, deliveries: [id] })),
    delivery_pauses: pauses!.filter(({ reason }) => reason !== 'retry_after'),
    delivery_lanes: pauses!
      .filter(({ reason }) => reason === 'retry_after')
      .map(({ channel, lane, since, until: end }) => ({
        channel,
        lane,
        held_since: since,
        held_until: end,
      })),
    webhook_endpoints: webhook_endpoints!.map(({ kinds, ...row }) => ({
      ...row,
      event_types: kinds,
      disabled_reason: row.disabled_reason === 'operator' ? 'manual' : row.disabled_reason,
    })),
    webhook_namespaces: webhook_namespaces!.map(({ retained: _retained, ...row }) => row),
  };
}
