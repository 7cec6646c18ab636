import { randomBytes } from 'node:crypto';
import { EmailQueue, nodemailerTransport } from 'nest-deliveries/email';
import { createTransport } from 'nodemailer';
import { Registry } from 'prom-client';
import { type DashboardApp, startDashboardApp } from '../../support/operators/dashboard-app';
import { ServedPage } from '../../support/operators/served-page';
import { captureLog } from '../../support/captured-log';
import type { TestOptions } from '../../support/deliveries-app';
import { useApp } from '../../support/fixture';
import { until } from '../../support/until';
import { startRelay } from '../../support/servers/relay';
import { dumpOf, keys, queueImports } from '../../support/channels/email-queue';

const fixture = useApp({ database: 'shared' });
const markup = '<img src=x onerror=alert(1)>\u202e';
/** The relay takes the number at the start of an address for its reply code. Its replies contain `CANARY`. */
const emails = {
  failed: { to: '550-canary@example.com', cc: [{ name: 'Bob', address: '551@example.com' }], bcc: 'cy@example.com' },
  waiting: { to: '452-canary@example.com' },
  sent: { to: 'canary@example.com' },
  markup: { to: markup },
  large: { envelope: { to: '550@example.com' }, attachments: [{ content: randomBytes(1_100_000) }] },
  crowd: { to: 'typo', bcc: Array.from({ length: 21 }, (_, index) => `reader-${index}@example.com`) },
};
const ids = {} as Record<keyof typeof emails, string>;
const registry = new Registry();
let app: DashboardApp;
let log: string[];

const start = async (deliveries: TestOptions): Promise<DashboardApp> =>
  fixture.keep(await startDashboardApp(fixture.database.url, { deliveries }));

/** Reads the page of a delivery, and what the API says about it. */
async function show(id: string, { operator = 'grace', url = app.url } = {}) {
  const page = await ServedPage.open(`${url}messages/${id}`, `operator=${operator}`);
  const api = await ServedPage.open(`${url}api/deliveries/${id}`, `operator=${operator}`);
  expect([page.status, api.status]).toEqual([200, 200]);
  return { page, recipients: JSON.parse(api.html).emailRecipients, everything: page.html + api.html };
}

beforeAll(async () => {
  const { port } = fixture.keep(await startRelay({ onRecipient: (to) => parseInt(to) || undefined }));
  const transport = nodemailerTransport(createTransport({ host: '127.0.0.1', port }));
  const imports = queueImports(undefined, { transport });
  app = await start({ imports, retry: ['1h'], errorDetails: true, metrics: { registry } });
  log = captureLog();
  for (const [name, mail] of Object.entries(emails)) {
    const { deliveries } = await app.nest.get(EmailQueue).sendMail({ subject: 'PRIVATE', text: 'PRIVATE', ...mail });
    ids[name as keyof typeof emails] = deliveries[0]!.id;
  }
  await until('all were tried', async () => !(await fixture.rows(`status = 'pending' AND last_error IS NULL`)).length);
});

it('shows the recipients of a failed or waiting email, but neither its subject nor its body', async () => {
  const { page, recipients, everything } = await show(ids.failed);
  expect(page.text).toContain('To 550-canary@example.com Cc Bob <551@example.com> Bcc cy@example.com');
  expect(recipients).toEqual({
    to: ['550-canary@example.com'],
    cc: ['Bob <551@example.com>'],
    bcc: ['cy@example.com'],
    envelope: [],
    problem: null,
  });
  expect(everything).not.toContain('PRIVATE');
  expect((await show(ids.waiting)).page.text).toContain('To 452-canary@example.com');
  expect((await show(ids.large)).page.text).toContain('Envelope 550@example.com');
  expect((await show(ids.sent)).recipients).toBeUndefined();
});

it('shows no address without canSeePayload, in operations.show, or in the refresh of a page', async () => {
  expect((await show(ids.failed, { operator: 'bob' })).everything).not.toContain('@example.com');
  expect(JSON.stringify(await app.operations.show(ids.failed))).not.toContain('@example.com');
  const headers = { cookie: 'operator=grace', 'x-refresh': 'yes' };
  expect(await (await fetch(`${app.url}messages/${ids.failed}`, { headers })).text()).not.toContain('@example.com');
});

it('shows a malformed address as text, and shortens a long list on the page', async () => {
  const { page, recipients } = await show(ids.markup);
  expect(page.text).toContain(String.raw`To <img src=x onerror=alert(1)>\u202e`);
  expect(page.html).not.toContain('<img src=x');
  expect(recipients.to).toEqual([markup]);
  const crowd = await show(ids.crowd);
  expect(crowd.page.text).toContain('reader-19@example.com and 1 more');
  expect(crowd.recipients.bcc).toHaveLength(21);
});

it.each([
  ['no EmailModule', undefined, 'has no encryptionKeys'],
  ['another key', keys('b'), 'lacks the email’s key'],
  ['another key with the same id', keys('b').replace('b', 'a'), 'lacks the email’s key'],
])('says why a process with %s shows no recipients', async (_, encryptionKeys, reason) => {
  const { url } = await start({
    workers: 0,
    imports: encryptionKeys ? queueImports(undefined, { encryptionKeys }) : [],
  });
  const { page, recipients } = await show(ids.failed, { url });
  expect(page.text).toContain(reason);
  expect(recipients).toMatchObject({ to: [], problem: expect.stringContaining(reason) });
});

it('still shows the page if the email or its table cannot be read', async () => {
  const { database } = fixture;
  await database.query('DELETE FROM deliveries.queued_emails WHERE octet_length(sealed) > 1000000');
  expect((await show(ids.large)).page.text).toContain('the email isn’t stored');

  await database.query('ALTER TABLE deliveries.queued_emails RENAME TO away');
  fixture.onCleanup(() => database.query('ALTER TABLE deliveries.away RENAME TO queued_emails'));
  expect((await show(ids.failed)).page.text).toContain('reading the email failed');
});

it('has no address and no text of a reply in a table, a metric or the log', async () => {
  await show(ids.failed);
  const kept = [dumpOf(fixture.database.url), await registry.metrics(), log.join('\n')];
  expect(kept.map((text) => [text.includes('email-queue'), /canary.{0,80}/i.exec(text)?.[0]])).toEqual(
    kept.map(() => [true, undefined]),
  );
});
