import { generateKeyPairSync, randomUUID } from 'node:crypto';
import { DataSource } from 'typeorm';
import { applicationMigrations } from '../../../migrations/application';
import { startApplication } from '../../../src/application';
import { LinkTokens } from '../../../src/links/link-tokens';
import { readSecrets } from '../../../src/secrets';
import { createTestDatabase } from '../../support/test-database';

test('the reference application starts with the tables, the key and the unsubscribe links of 0.1.0', async () => {
  const database = await createTestDatabase();
  const migrations = applicationMigrations.slice(0, 2);
  const old = new DataSource({
    type: 'postgres',
    url: database.url,
    migrations,
    migrationsTableName: 'application_migrations',
  });
  await (await old.initialize()).runMigrations();
  await old.destroy();
  const [account, address] = [randomUUID(), randomUUID()];
  await database.query(`
    DROP TABLE unsubscribe_links;
    DROP INDEX addresses_one_successor;
    CREATE INDEX addresses_replaces ON addresses (replaces) WHERE replaces IS NOT NULL;
    INSERT INTO accounts (id, handle) VALUES ('${account}', 'ada');
    INSERT INTO addresses (id, account_id, email, verified_at) VALUES ('${address}', '${account}', 'a@example.com', now());
    INSERT INTO addresses (account_id, email, replaces, token_digest, created_at)
    VALUES ('${account}', 'b@example.com', '${address}', 'b', now() - interval '1 day'),
           ('${account}', 'c@example.com', '${address}', 'c', now())`);
  const jwk = generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey.export({ format: 'jwk' });
  const secrets = readSecrets(
    JSON.stringify({ tokenDigestKeys: ['A'.repeat(43)], signingKeys: [{ ...jwk, kid: 'old', alg: 'ES256' }] }),
  );

  const configuration = { databaseUrl: database.url, replica: '1', secrets, deliveries: { run: [] } };
  const application = await startApplication(configuration, 0, ['fatal']);
  try {
    expect(await database.query('SELECT email, replaces FROM addresses ORDER BY email')).toEqual([
      { email: 'a@example.com', replaces: null },
      { email: 'b@example.com', replaces: null },
      { email: 'c@example.com', replaces: address },
    ]);
    const published = await fetch(`${application.url}/.well-known/jwks.json`);
    expect(await published.json()).toMatchObject({ keys: [{ kid: 'old', alg: 'ES256' }] });

    const token = new LinkTokens(secrets.tokenDigestKeys).newest('unsubscribe', account);
    const unsubscribe = async (id: string) =>
      (await fetch(`${application.url}/unsubscribe/${id}.${token}`, { method: 'POST' })).status;
    expect([await unsubscribe(address), await unsubscribe(account)]).toEqual([404, 200]);
    expect(await database.query('SELECT FROM accounts WHERE NOT announcements_by_email')).toHaveLength(1);
  } finally {
    await application.close();
    await database.drop();
  }
});
