/* oxlint-disable jest/no-standalone-expect -- testWithPgBouncer declares a test */
import { succeeded } from 'nest-deliveries';
import { currentVersion, migrationScript } from 'nest-deliveries/migrations';
import { gate } from '../../../src/demo/gate';
import { startPgBouncer, testWithPgBouncer } from '../../support/servers/pgbouncer';
import { startMailSink } from '../../support/mail-sink';
import { createTestDatabase, type TestDatabase } from '../../support/test-database';
import { until } from '../../support/until';
import type { Message, Secrets } from '../support/fixture';
import { startReceiver } from '../support/receiver';
import type { StartOld } from '../../support/releases/release-process';
import { channelOf, namespaceSecrets, startShop } from '../support/shop';
import { verifiedWebhook } from '../support/verify';
import { longTest } from '../../support/long-run';

/** @param behindPgBouncer the tables on which the old process is tried behind PgBouncer */
export function testNewTables(start: StartOld, behindPgBouncer: readonly ('new' | 'upgraded')[]): void {
  const cleanUps: (() => unknown)[] = [];
  afterEach(async () => {
    for (const cleanUp of cleanUps.splice(0).toReversed()) await cleanUp();
  });

  async function startProcess(url: string, port: number) {
    const mail = await startMailSink();
    const { started, ask, stop } = await start<Secrets>('letters.hosted', [url, String(port), mail.url]);
    cleanUps.push(() => mail.close(), stop);
    return { secrets: started, stop, record: (text: string) => ask<Message[]>(text) };
  }

  async function startOn(database: TestDatabase, { isPooled = false } = {}) {
    const receiver = await startReceiver();
    cleanUps.push(() => database.drop(), receiver.close);
    const bouncer = isPooled ? await startPgBouncer(database.url, { serverConnections: 10 }) : undefined;
    cleanUps.push(() => bouncer?.close());
    const { secrets, record } = await startProcess(bouncer?.url ?? database.url, receiver.port);
    async function expectWorking(text: string): Promise<void> {
      const recorded = await record(text);
      const statuses = () =>
        database.query('SELECT status, last_error FROM deliveries.deliveries ORDER BY id DESC LIMIT 6');
      await until('all are sent', async () => (await statuses()).every(({ status }) => status !== 'pending'));
      expect(await statuses()).toEqual(Array.from({ length: 6 }, () => ({ status: 'succeeded', last_error: null })));
      const arrived = receiver.requests
        .splice(0)
        .map((request) =>
          verifiedWebhook(request, [request.path === '/outbox/ledger' ? namespaceSecrets.ledger : secrets]),
        );
      expect(new Set(arrived)).toEqual(new Set(recorded));
    }
    return Object.assign(expectWorking, { url: bouncer?.url ?? database.url });
  }

  // In CI, the rollback in `back-office.ts` starts one on the newest tables.
  longTest('starts on the newest tables, and records, publishes and sends', async () => {
    const expectWorking = await startOn(await createTestDatabase());
    await expectWorking('first');
  });

  it('goes on when its tables are migrated to the newest version', async () => {
    const database = await createTestDatabase({ empty: true });
    const expectWorking = await startOn(database);
    await expectWorking('before');
    const [applied] = await database.query<{ max: number }>('SELECT max(version) FROM deliveries.schema_migrations');
    await database.query(migrationScript('deliveries', applied!.max));
    expect(await database.query('SELECT max(version) FROM deliveries.schema_migrations')).toEqual([
      { max: currentVersion },
    ]);
    await expectWorking('after');
  });

  /** Starts today's code with one slot. While a letter occupies that, the old process must send those that follow. */
  async function expectBothSending(database: TestDatabase, url: string): Promise<void> {
    const mayEnd = gate();
    let isSending = false;
    const Letters = channelOf('letters', () => ((isSending = true), mayEnd.passed.then(() => succeeded())));
    const { module, recorder } = await startShop(url, { migrate: true, workers: 1, concurrency: 1 }, [Letters]);
    cleanUps.push(
      () => module.close(),
      () => mayEnd.open(),
    );
    const record = (destination: string) => {
      const places = [{}, { lane: 'north' }, { orderingKey: destination }];
      const drafts = places.map((place) => ({ destination, payload: { text: 'shared' }, ...place }));
      return recorder.transaction((tx) => recorder.enqueue(tx, Letters, drafts));
    };
    const select = (where: string) => database.query(`SELECT id FROM deliveries.deliveries WHERE ${where}`);

    await until("today's code sends a letter", async () => isSending || (await record('bob'), false));
    await record('cleo');
    const unsent = `destination = 'cleo' AND status = 'pending'`;
    await until('the old process has sent the next ones', async () => (await select(unsent)).length === 0);
    mayEnd.open();
    await until('all are sent', async () => (await select(`status = 'pending'`)).length === 0);
    expect(await select(`status <> 'succeeded' OR attempts <> 1`)).toEqual([]);
  }

  for (const tables of behindPgBouncer) {
    testWithPgBouncer(`sends beside today's code behind PgBouncer, on ${tables} tables`, async () => {
      const database = await createTestDatabase({ empty: tables === 'upgraded' });
      const expectWorking = await startOn(database, { isPooled: true });
      await expectWorking('before');
      await expectBothSending(database, expectWorking.url);
      await expectWorking('beside');
    });
  }
}
