import { keys } from '../support/channels/email-queue';
import { grantsOf } from '../support/documented-grants';
import { useApp } from '../support/fixture';
import { until } from '../support/until';
import { checkout, lastRelease } from '../support/releases/checkout';
import { type StartOld, useRelease } from '../support/releases/release-process';
import { start as startEmailApp } from './support/expiring.hosted';

const fixture = useApp();
const { database } = fixture;

const urlOf = (username: string) => Object.assign(new URL(database.url), { username, password: 'test' }).href;

/** Creates the two roles that the last release documents, and returns their names. */
async function createRoles() {
  const [application, web] = [`application_${database.name}`, `web_${database.name}`];
  const root = checkout(lastRelease);
  await database.query(
    [
      ...[application, web].map((role) => `CREATE ROLE ${role} LOGIN PASSWORD 'test'`),
      ...grantsOf('rights', 'application', application, root),
      ...grantsOf('rights-of-recording', 'web', web, root),
    ].join(';'),
  );
  fixture.onCleanup(() => database.query(`DROP OWNED BY ${application}, ${web}; DROP ROLE ${application}, ${web}`));
  return { application, web };
}

/** Records with the roles that the last release documents, by login and behind `SET ROLE`, and sends everything. */
async function recordAndSend(start: StartOld) {
  const { application, web } = await createRoles();
  const owner = await start('roles.hosted.ts', [database.url, 'records']);
  await owner.ask({ orderId: '1', role: web });
  await owner.ask({ orderId: '2', role: application });
  const recorder = await start('roles.hosted.ts', [urlOf(web), 'records']);
  await recorder.ask({ orderId: '3' });
  const sender = await start('roles.hosted.ts', [urlOf(application), 'sends']);
  await sender.ask({ orderId: '4' });
  await until('all are sent', async () => (await fixture.rows(`status = 'succeeded'`)).length === 8);
  await sender.stop();

  const [stored] = await database.query(`
    SELECT (SELECT count(*)::integer FROM deliveries.delivery_subjects WHERE kind = 'subject') AS subjects,
           (SELECT count(*)::integer FROM deliveries.delivery_causes) AS causes,
           ARRAY (SELECT may_send FROM deliveries.delivery_processes ORDER BY started_at) AS "maySend"`);
  return stored;
}

const everything = { subjects: 8, causes: 4, maySend: [true, false, true] };

describe('today’s processes', () => {
  const start = useRelease('today');

  it('record, send and report with the rights of the last release', async () => {
    expect(await recordAndSend(start)).toEqual(everything);
  });

  it('queue and skip an expired email with the rights of the last release', async () => {
    const { application, web } = await createRoles();
    const recorder = await startEmailApp(['today', urlOf(web), keys('a'), '0']);
    fixture.onCleanup(() => recorder.stop());
    expect(await recorder.answer({ subject: 'expired', expiresInMs: -1_000 })).toBeNull();
    expect(await recorder.answer({ subject: 'valid', expiresInMs: 3_600_000 })).toBeNull();
    const sender = await startEmailApp(['today', urlOf(application), keys('a'), '1']);
    fixture.onCleanup(() => sender.stop());

    expect(await fixture.ended()).toMatchObject([
      { status: 'succeeded', error: 'email_expired' },
      { status: 'succeeded', error: null },
    ]);
    expect(await sender.answer('sent')).toEqual(['valid']);
    expect(await database.query('SELECT FROM deliveries.queued_emails')).toEqual([]);
  });
});

describe(`processes of ${lastRelease}`, () => {
  const start = useRelease(lastRelease);

  it('record, send and report with their documented rights, through today’s functions', async () => {
    expect(await recordAndSend(start)).toEqual(everything);
  });
});
