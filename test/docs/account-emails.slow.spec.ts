import { randomBytes } from 'node:crypto';
import type { INestApplication } from '@nestjs/common';
import { FastifyAdapter, type NestFastifyApplication } from '@nestjs/platform-fastify';
import type { TestingModule } from '@nestjs/testing';
import { MailerModule } from '@nestjs-modules/mailer';
import { simpleParser } from 'mailparser';
import { DeliveryDrainer, DeliveryOperations, DeliveryRecorder } from 'nest-deliveries';
import { smtp } from '../support/servers/relay';
import { type RawRelay, startRawRelay } from '../email/support/raw-relay';
import { useHandlers } from '../support/handlers/handlers';
import { compileDeliveriesApp, rarePolls } from '../support/deliveries-app';
import { until } from '../support/until';
import { Addresses } from './account-emails/addresses';
import { AnnouncementChannel } from './account-emails/announcement.channel';
import { Announcements } from './account-emails/announcements';
import { LinkTokens } from './account-emails/link-tokens';
import { acceptMultipart, emailModules, linkTokensProvider } from './account-emails/modules';
import { PasswordResets } from './account-emails/password-resets';
import { UnsubscribeController } from './account-emails/unsubscribe.controller';

// Runs the code of docs/email/templates.md. The test sends what is due, so that it can change accounts and keys
// before that.

const stage = useHandlers();
const [oldKey, newKey] = [1, 2].map(() => randomBytes(32).toString('base64url')) as [string, string];
let relay: RawRelay;

beforeAll(() =>
  stage.database.query(`
    CREATE TABLE accounts (id text PRIMARY KEY, address text NOT NULL, subscribed boolean NOT NULL DEFAULT true);
    CREATE TABLE reset_links (id uuid PRIMARY KEY, account_id text NOT NULL, digest text UNIQUE, expires_at timestamptz);
    CREATE TABLE announcements (id uuid PRIMARY KEY, subject text NOT NULL, text text NOT NULL)`),
);

beforeEach(async () => {
  relay = stage.keep(await startRawRelay());
  await stage.database.query(`
    TRUNCATE accounts, reset_links;
    INSERT INTO accounts SELECT id, id || '@example.com' FROM unnest('{ada,bob,eve,joe}'::text[]) id`);
});

afterAll(() => void delete process.env.LINK_KEYS);

const start = (...keys: string[]) => startOn('Express', ...keys);

async function startOn(platform: string, ...keys: string[]) {
  process.env.LINK_KEYS = keys.join();
  const mailer = MailerModule.forRoot({ transport: smtp(relay), defaults: { from: 'hello@app.example' } });
  const providers = [linkTokensProvider() as never, PasswordResets, Addresses, AnnouncementChannel, Announcements];
  const module = await compileDeliveriesApp(stage.database.url, providers, {
    ...rarePolls,
    run: [],
    retry: ['1h'],
    imports: [mailer, ...emailModules()],
    controllers: [UnsubscribeController],
  });
  const app = stage.keep(platform === 'Fastify' ? onFastify(module) : module.createNestApplication());
  await app.listen(0, '127.0.0.1');
  const resets = app.get(PasswordResets);
  return {
    app,
    resets,
    announcements: app.get(Announcements),
    operations: app.get(DeliveryOperations),
    sendDue: () => app.get(DeliveryDrainer).drain(),
    redeem: (token: string) => app.get(DeliveryRecorder).transaction((tx) => resets.redeem(tx, token)),
  };
}

function onFastify(module: TestingModule): INestApplication {
  const app = module.createNestApplication<NestFastifyApplication>(new FastifyAdapter());
  acceptMultipart(app);
  return app;
}

const emails = () => Promise.all(relay.messages.map((raw) => simpleParser(raw, {})));

it.each([
  ['is unset', undefined],
  ['is empty', ''],
  ['ends with a comma', `${newKey},`],
  ['has a short key', `${newKey},changeme`],
])('refuses to start if LINK_KEYS %s', (_, keys) => {
  if (keys === undefined) delete process.env.LINK_KEYS;
  else process.env.LINK_KEYS = keys;

  expect(linkTokensProvider).toThrow('Each key in LINK_KEYS must have at least 32 random bytes');
});

describe('a link', () => {
  it('is the same after a lost answer and a change of keys, works once, and is stored nowhere', async () => {
    const before = await start(oldKey);
    await before.resets.request('ada');
    relay.behaviours.set('dot', 'reset');
    await before.sendDue();
    relay.behaviours.clear();
    const after = await start(newKey, oldKey);
    await stage.database.query('UPDATE deliveries.deliveries SET due_at = now()');
    await after.sendDue();
    expect(await stage.ended()).toMatchObject([{ status: 'succeeded', attempts: 2 }]);

    const copies = await emails();
    expect(copies).toHaveLength(2);
    expect(new Set(copies.map(({ messageId, text }) => `${messageId} ${text}`)).size).toBe(1);
    const token = /reset\/(\S+)/.exec(copies[0]!.text!)![1]!;
    const tables = ['reset_links', 'deliveries.events', 'deliveries.deliveries'];
    const stored = await stage.database.query(tables.map((table) => `SELECT t::text FROM ${table} t`).join(' UNION '));
    expect(JSON.stringify(stored)).not.toContain(token);

    const withoutOldKey = await start(newKey);
    expect([await withoutOldKey.redeem(token), await withoutOldKey.redeem(token)]).toEqual(['ada', undefined]);
  });

  it('ends the other links of its account when it is used, and those of no other account', async () => {
    const { resets, sendDue, redeem } = await start(oldKey);
    await Promise.all(['ada', 'ada', 'bob'].map((id) => resets.request(id)));
    await sendDue();
    const sent = await emails();
    const tokensOf = (id: string) =>
      sent
        .filter(({ to }) => [to].flat()[0]!.text === `${id}@example.com`)
        .map(({ text }) => /reset\/(\S+)/.exec(text!)![1]!);

    const accounts = [];
    for (const token of [...tokensOf('ada'), ...tokensOf('bob')]) accounts.push(await redeem(token));
    expect(accounts).toEqual(['ada', undefined, 'bob']);
  });

  it('is skipped once it has expired, and fails if its key is gone', async () => {
    const before = await start(oldKey);
    await before.resets.request('ada');
    await before.resets.request('bob');
    await stage.database.query(`UPDATE reset_links SET expires_at = now() WHERE account_id = 'ada'`);
    await (await start(newKey)).sendDue();
    expect(await stage.ended()).toMatchObject([{ status: 'succeeded' }, { status: 'failed', error: 'key_gone' }]);
    expect(relay.messages).toEqual([]);
  });
});

it('a notice goes to the old address, and a waiting link to neither', async () => {
  const { app, resets, sendDue } = await start(oldKey);
  await resets.request('ada');
  await app.get(Addresses).change('ada', 'thief@example.com');
  await sendDue();
  expect(await emails()).toMatchObject([{ to: { text: 'ada@example.com' }, subject: 'Your address was changed' }]);
});

describe('an announcement', () => {
  const nothing = { pending: 0, succeeded: 0, skipped: 0, failed: 0, cancelled: 0 };

  it('reaches changed addresses, skips readers who have left, and reports its progress', async () => {
    const { announcements, sendDue } = await start(oldKey);
    const eventId = await announcements.send('News', 'We have moved.');
    expect(await announcements.progress(eventId)).toEqual({ ...nothing, hasEnded: false, pending: 4 });
    await stage.database.query(`
      UPDATE accounts SET address = 'ada@example.org' WHERE id = 'ada';
      UPDATE accounts SET subscribed = false WHERE id = 'bob';
      DELETE FROM accounts WHERE id = 'eve'`);
    await sendDue();
    expect(await announcements.progress(eventId)).toEqual({ ...nothing, hasEnded: true, succeeded: 2, skipped: 2 });
    expect(relay.recipients.toSorted()).toEqual(['ada@example.org', 'joe@example.com']);
  });

  it('is called off without touching another one', async () => {
    const { announcements, sendDue } = await start(oldKey);
    const wrong = await announcements.send('Wrong', 'We have closed.');
    await announcements.send('Right', 'We have moved.');
    await announcements.callOff(wrong, 'ada');
    await until('it has ended', async () => (await announcements.progress(wrong)).hasEnded);
    await sendDue();
    expect(await announcements.progress(wrong)).toEqual({ ...nothing, hasEnded: true, cancelled: 4 });
    expect((await emails()).map(({ subject }) => subject)).toEqual(Array(4).fill('Right'));
  });

  it('has a link that unsubscribes only its reader, only on POST, and after a change of keys too', async () => {
    const before = await start(oldKey);
    await before.announcements.send('News', 'We have moved.');
    await before.sendDue();
    const email = (await emails()).find(({ text }) => text!.includes('/ada/'))!;
    const path = /Unsubscribe: https:\/\/app\.example(\S+)/.exec(email.text!)![1]!;
    expect(email.headers.get('list')).toMatchObject({ unsubscribe: { url: `https://app.example${path}` } });

    const origin = await (await start(newKey, oldKey)).app.getUrl();
    const post = (to: string) => fetch(origin + to, { method: 'POST', body: 'List-Unsubscribe=One-Click' });
    const unsubscribed = () => stage.database.query('SELECT id FROM accounts WHERE NOT subscribed');
    expect(await (await fetch(origin + path)).text()).toContain('<form method="post">');
    expect((await post(path.replace('/ada/', '/bob/'))).status).toBe(404);
    expect(await unsubscribed()).toEqual([]);
    expect((await post(path)).ok).toBe(true);
    expect(await unsubscribed()).toEqual([{ id: 'ada' }]);
  });

  it('has a link that works for an id with a slash', async () => {
    await stage.database.query(`TRUNCATE accounts; INSERT INTO accounts VALUES ('org/ada?', 'ada@example.com')`);
    const { app, announcements, sendDue } = await startOn('Fastify', newKey);
    await announcements.send('News', 'We have moved.');
    await sendDue();
    const path = /Unsubscribe: https:\/\/app\.example(\S+)/.exec((await emails())[0]!.text!)![1]!;

    await fetch((await app.getUrl()) + path, { method: 'POST' });

    expect(await stage.database.query('SELECT subscribed FROM accounts')).toEqual([{ subscribed: false }]);
  });

  it.each(['Express', 'Fastify'])(
    'shows a button on %s, and takes the forms of browsers and mail providers',
    async (platform) => {
      const { app } = await startOn(platform, newKey);
      const origin = await app.getUrl();
      const linkOf = (id: string) => `${origin}/unsubscribe/${id}/${app.get(LinkTokens).create('unsubscribe', id)}`;
      const multipart = new FormData();
      multipart.set('List-Unsubscribe', 'One-Click');
      const bodies = {
        ada: new URLSearchParams(),
        bob: new URLSearchParams('List-Unsubscribe=One-Click'),
        eve: multipart,
      };

      expect((await fetch(linkOf('ada'))).headers.get('content-type')).toBe('text/html; charset=utf-8');
      for (const [id, body] of Object.entries(bodies)) {
        expect(await (await fetch(linkOf(id), { method: 'POST', body })).text()).toBe(
          'You will get no more announcements.',
        );
      }
      expect(await stage.database.query('SELECT id FROM accounts WHERE subscribed')).toEqual([{ id: 'joe' }]);
    },
  );
});

it('the emails of an account are found by its id and its destination', async () => {
  const { resets, announcements, operations } = await start(oldKey);
  await resets.request('joe');
  await announcements.send('News', 'We have moved.');
  expect(JSON.stringify(await operations.story('joe'))).toContain('reset (reset_requested)');
  expect(JSON.stringify(await operations.search('account joe'))).toContain('"channel":"announcement"');
});
