import { keys } from '../support/channels/email-queue';
import { useApp } from '../support/fixture';
import { lastRelease } from '../support/releases/checkout';
import { useRelease } from '../support/releases/release-process';
import { start } from './support/expiring.hosted';

const fixture = useApp();
const startInOld = useRelease(lastRelease);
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

it.each(['old', 'today'] as const)(
  'the worker of %s skips only the expired email of the other release',
  async (sender) => {
    const { old, today } = await startBoth(sender);
    const ask = { old: old.ask, today: today.answer };
    for (const email of emails) expect(await ask[sender === 'old' ? 'today' : 'old'](email)).toBeNull();

    expect(await fixture.ended()).toMatchObject([{ error: 'email_expired' }, { error: null }, { error: null }]);
    expect(await ask[sender]('sent')).toEqual(['plain', 'valid']);
    expect(await fixture.database.query('SELECT FROM deliveries.queued_emails')).toEqual([]);
  },
);

it('sends no second copy for a dedupe key if the other release repeats the calls', async () => {
  const { old, today } = await startBoth('today');
  const callsOf = (dedupeKey: string) =>
    ['ada', 'bob'].map((name) => ({ subject: `${dedupeKey} ${name}`, to: `${name}@example.com`, dedupeKey }));
  for (const ask of [today.answer, old.ask]) for (const call of callsOf('new')) await ask(call);
  for (const ask of [old.ask, today.answer]) for (const call of callsOf('old')) await ask(call);

  await fixture.ended();
  expect(await today.answer('sent')).toEqual(['new ada', 'new bob', 'old ada', 'old bob']);
});
