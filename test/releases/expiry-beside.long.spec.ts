import { keys } from '../support/channels/email-queue';
import { useApp } from '../support/fixture';
import { useRelease } from '../support/releases/release-process';
import { start } from './support/expiring.hosted';

const fixture = useApp();
const startInOld = useRelease('1.8.0');
const emails = [
  { subject: 'expired', expiresInMs: -1_000 },
  { subject: 'plain' },
  { subject: 'valid', expiresInMs: 3_600_000 },
];

async function startBoth(sender: 'old' | 'today') {
  const settings = (name: string) => [fixture.database.url, keys('a'), name === sender ? '1' : '0'];
  const old = await startInOld('expiring.hosted.ts', settings('old'));
  fixture.onCleanup(() => old.stop());
  const today = await start(['today', ...settings('today')]);
  fixture.onCleanup(() => today.stop());
  return { old, today };
}

it('a worker of 1.8.0 ignores expiresAt, so a rollback loses no email', async () => {
  const { old, today } = await startBoth('old');
  for (const email of emails) expect(await today.answer(email)).toBeNull();

  expect(await fixture.ended()).toMatchObject(emails.map(() => ({ status: 'succeeded', error: null })));
  expect(await old.ask('sent')).toEqual(['expired', 'plain', 'valid']);
  expect(await fixture.database.query('SELECT FROM deliveries.queued_emails')).toEqual([]);
});

it('sendMail of 1.8.0 refuses expiresAt, and today’s worker sends its other emails', async () => {
  const { old, today } = await startBoth('today');
  expect(await old.ask(emails[2])).toContain('the option expiresAt is unknown');
  expect(await old.ask(emails[1])).toBeNull();
  await today.answer(emails[0]!);

  expect(await fixture.ended()).toMatchObject([{ error: null }, { error: 'email_expired' }]);
  expect(await today.answer('sent')).toEqual(['plain']);
});
