// `upgrade.slow.spec.ts` compares the rows and drains them. These tests read them as the application does.
import { EmailQueue } from 'nest-deliveries/email';
import { Webhooks } from 'nest-deliveries/webhooks';
import { until } from '../support/until';
import { mailOf, throttlingPath, throttlingTenant, viewsPerBatch } from './support/campaign';
import { type Installation, installationOf } from './support/installation';
import type { Shop } from './support/shop';

let old: Installation;
let shop: Shop;

const queuedEmails = () => old.mail.at('zoe@example.com');

beforeAll(async () => {
  old = await installationOf('1.5.0');
  shop = await old.start({ migrate: true });
});

afterAll(() => old.close());

it('sends the emails that were queued under two keys, with all their parts', async () => {
  await until('the emails have arrived', () => queuedEmails().length === 4);

  const subjects = ['News, newer key', 'News, older key', 'Reset, newer key', 'Reset, older key'];
  const emails = queuedEmails().toSorted((a, b) => a.subject.localeCompare(b.subject));
  expect(
    emails.map(({ subject, text, headers, attachments }) => ({
      subject,
      text: text.trim(),
      date: new Date(headers.get('date')!),
      headers: { 'X-Campaign': headers.get('x-campaign') },
      attachments,
    })),
  ).toEqual(subjects.map(mailOf).map(({ to: _to, ...mail }) => mail));
});

it('forgets an address whose emails were queued under two keys', async () => {
  await until('the emails have arrived', () => queuedEmails().length === 4);
  const count = async () =>
    (await old.database.query(`SELECT FROM deliveries.deliveries WHERE lane = 'email-queue'`)).length;
  expect(await count()).toBe(6);

  await shop.recorder.transaction((tx) => shop.module.get(EmailQueue).forget(tx, 'zoe@example.com'));

  expect(await count()).toBe(0);
  expect(await old.database.query('SELECT FROM deliveries.queued_emails')).toEqual([]);
});

it('gives the backlog of a batch handler to it in batches of one tenant', async () => {
  await until('the backlog is handled', () => old.batchCalls.flat().length === 27);

  const sizes = old.batchCalls.map((views) => views.length);
  expect(Math.max(...sizes)).toBe(viewsPerBatch);
  expect(old.batchCalls.filter((views) => views.some(({ site }) => site !== views[0]!.site))).toEqual([]);
});

it('keeps the pause of a learned rate when the endpoint throttles again', async () => {
  const { database, fixture } = old;
  const endpoint = fixture.campaign!.throttlingEndpoint;
  const waiting = () =>
    database.query(`SELECT FROM deliveries.deliveries WHERE lane = $1 AND status = 'pending'`, [endpoint]);
  await until('the stored messages are sent', async () => (await waiting()).length === 0);
  // The fixture can't move the times inside a rate, which has therefore expired.
  const times = { cutAt: Date.now(), resumesAt: Date.now() + 60_000 };
  await database.query('UPDATE deliveries.webhook_paces SET learned = learned || $2 WHERE id = $1', [endpoint, times]);
  old.statusByPath.set(throttlingPath, 429);

  const message = { tenant: throttlingTenant, type: 'sale', data: {} };
  await shop.recorder.transaction((tx) => shop.module.get(Webhooks).publish(tx, message));

  // Without the stored rate, one refusal would delay only its own message, and by a second.
  const hold = 'SELECT held_until FROM deliveries.delivery_lanes WHERE lane = $1 AND held_until > now()';
  const held = await until('the endpoint is held', async () => (await database.query<any>(hold, [endpoint]))[0]);
  expect(held.held_until.getTime()).toBeGreaterThan(times.resumesAt - 1_000);
});
