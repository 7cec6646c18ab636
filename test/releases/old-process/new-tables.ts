import { currentVersion, migrationScript } from 'nest-deliveries/migrations';
import { startMailSink } from '../../support/mail-sink';
import { createTestDatabase, type TestDatabase } from '../../support/test-database';
import { until } from '../../support/until';
import type { Release } from '../support/checkout';
import type { Message, Secrets } from '../support/fixture';
import { installationOf } from '../support/installation';
import { startReceiver } from '../support/receiver';
import type { StartOld } from '../support/release-process';
import { namespaceSecrets } from '../support/shop';
import { verifiedWebhook } from '../support/verify';

export function testNewTables(release: Release, start: StartOld): void {
  const cleanUps: (() => unknown)[] = [];
  afterEach(async () => {
    for (const cleanUp of cleanUps.splice(0).toReversed()) await cleanUp();
  });

  async function startProcess(database: TestDatabase, port: number) {
    const mail = await startMailSink();
    const { started, ask, stop } = await start<Secrets>('letters.hosted', [database.url, String(port), mail.url]);
    cleanUps.push(() => mail.close(), stop);
    return { secrets: started, stop, record: (text: string) => ask<Message[]>(text) };
  }

  async function startOn(database: TestDatabase) {
    const receiver = await startReceiver();
    cleanUps.push(() => database.drop(), receiver.close);
    const { secrets, record } = await startProcess(database, receiver.port);
    return async function expectWorking(text: string): Promise<void> {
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
    };
  }

  it('starts on the newest tables, and records, publishes and sends', async () => {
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

  if (release !== '1.0.0-rc.1') return;

  it('retries the messages of 0.1.0 that are not converted yet, and fails none', async () => {
    const old = await installationOf('0.1.0');
    cleanUps.push(() => old.close());
    await old.database.query(migrationScript('deliveries', 2));
    const { stop } = await startProcess(old.database, old.receiver.port);
    const due = old.fixture.due.filter(({ to }) => to.startsWith('/hooks/'));
    const tried = () =>
      old.database.query(
        `SELECT status FROM deliveries.deliveries WHERE last_error = 'storage_key_missing' AND channel = 'webhooks'`,
      );
    await until('it has tried them', async () => (await tried()).length === due.length);
    await stop();
    expect(await tried()).toEqual(due.map(() => ({ status: 'pending' })));
  });
}
