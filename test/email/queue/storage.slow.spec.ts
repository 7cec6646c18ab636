/* oxlint-disable jest/no-standalone-expect -- testWithPgBouncer declares a test */
import { randomBytes } from 'node:crypto';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import { MailerModule } from '@nestjs-modules/mailer';
import { deliveryEvent, gaveUp } from 'nest-deliveries';
import { EmailHandler, EmailModule, EmailQueue, emailSent, queuedEmail } from 'nest-deliveries/email';
import { Doctor } from '../../../libs/operations/src';
import { handlerOf } from '../../support/handlers/handlers';
import { startPgBouncer, testWithPgBouncer } from '../../support/servers/pgbouncer';
import { grantsOf } from '../../support/documented-grants';
import { record } from '../../support/fixture';
import { until } from '../../support/until';
import {
  ada,
  keys,
  queueImports,
  type QueueOptions,
  refusal,
  reset,
  useQueue,
} from '../../support/channels/email-queue';

const fixture = useQueue();
const { database } = fixture;
const by = { actor: 'grace' };
const bob = 'bob@example.com';
const refuseAll = () => Promise.reject(refusal(550));

async function startByHand(options: QueueOptions = {}) {
  const app = await fixture.start({ ...options, imports: [DeliveriesTestingModule] });
  return { ...app, tester: app.module.get(DeliveriesTester) };
}

const sharedApp = fixture.shareApp({ imports: [DeliveriesTestingModule], runsOperations: false });

/** Like `startByHand` without options, on an application that the tests share. */
function sharedByHand() {
  const app = sharedApp();
  return { ...app, tester: app.module.get(DeliveriesTester) };
}

it('keeps no token and no address in a table or the log, and deletes an email once it was sent', async () => {
  const answers = [refusal(451), refusal(550)];
  const { emails, tester, log, operations } = await startByHand({
    logAttempts: 'all',
    errorDetails: true,
    answer: ({ to }) => (to.startsWith('ada') ? Promise.reject(answers.shift()) : {}),
  });
  for (const name of ['ada', 'bob', 'a typo']) await emails.sendMail({ ...reset, to: `${name}@private.example` });
  const beforeSending = fixture.dump();
  expect(await fixture.stored()).toBe(3);

  const ended = await tester.settled();
  expect(ended.map(({ error }) => error)).toEqual(['550', null, 'invalid_email']);
  expect(await fixture.stored()).toBe(2);
  const shown = await Promise.all(ended.map(({ id }) => operations.show(id)));
  expect(beforeSending).toContain('email_queue:mail');
  const kept = [beforeSending, fixture.dump(), log, JSON.stringify(shown)].join();
  expect(kept.match(/CANARY|Reset|@private/g)).toBeNull();
});

it('compresses an email, and stores it once', async () => {
  const { emails } = sharedByHand();
  await emails.sendMail({ ...reset, html: '<p>Hello.</p>'.repeat(20_000) });
  await emails.sendMail({ ...reset, attachments: [{ content: randomBytes(1_000_000) }] });
  const sizes = await database.query<any>('SELECT length(sealed) FROM deliveries.queued_emails ORDER BY event_id');
  expect(sizes[0].length).toBeLessThan(5_000);
  expect(sizes[1].length).toBeLessThan(1_001_000);
  expect(JSON.stringify(await fixture.rows()).length).toBeLessThan(5_000);
});

it('opens an email in the format of the first release that queued them', async () => {
  const { emails, tester } = sharedByHand();
  await emails.sendMail(reset);
  const eventId = '01900000-0000-7000-8000-000000000000';
  await database.query('UPDATE deliveries.deliveries SET event_id = $1', [eventId]);
  await database.query(`UPDATE deliveries.queued_emails SET event_id = $1, sealed = decode($2, 'base64')`, [
    eventId,
    'AWF4qVqM2rTahfSQQr+KDCaMwJZ5sgqhMmK3qUcZrZG/5J73f+A3nROqr2uNHVtYnt+NS8xcogQ+DB1ZGSgsQ14CCE9ntdB6lhFRvh+o8ySBxYkNSePhz8ikZwsKnK+MgyzMaACOlkAgZQAguLuDl5Z3o3ms5krmX7fR749/ovbzY4XpumHSpTz04SDSzPkA',
  ]);
  expect(await tester.queuedEmails()).toEqual([
    { to: ada, context: [new Date(1), 2n, Buffer.from('3'), undefined, NaN, null] },
  ]);
  expect(await fixture.rows()).toMatchObject([{ recipient: { queuedEmailTo: '7c729c638d088152278af2c8' } }]);
});

it('keeps a failed or cancelled email for a retry, and skips the replay of a sent one', async () => {
  let answer: () => unknown = refuseAll;
  const { emails, tester, operations, sent } = await startByHand({ answer: () => answer() });
  const { deliveries } = await emails.sendMail(reset);
  const { id } = deliveries[0]!;
  await tester.drain();
  await operations.cancel(id, by);
  answer = () => ({});
  await operations.retry(id, by);
  expect(await tester.drain()).toMatchObject([{ outcome: 'succeeded' }]);
  expect(sent).toEqual([sent[0], sent[0]]);

  await operations.replay({ handler: 'email-queue', again: true }, by);
  await until('it is replayed', async () => (await fixture.rows()).length === 2);
  expect(await tester.drain()).toMatchObject([{ outcome: 'skipped', error: 'email_deleted' }]);

  // The replay is skipped too when clean-up has deleted the earlier deliveries.
  await database.query('DELETE FROM deliveries.deliveries');
  await operations.replay({ handler: 'email-queue', again: true }, by);
  await until('it is replayed', async () => (await fixture.rows()).length === 1);
  expect(await tester.drain()).toMatchObject([{ outcome: 'skipped', error: 'email_deleted' }]);
  expect(sent).toHaveLength(2);
});

it('fails an email that is missing although it was never sent, as after a restore without its table', async () => {
  const { emails, tester } = await startByHand({ providers: [handlerOf(queuedEmail, { name: 'audit' })] });
  await emails.sendMail(reset);
  await database.query('DELETE FROM deliveries.queued_emails');
  expect(await tester.drain()).toContainEqual(expect.objectContaining({ outcome: 'failed', error: 'email_missing' }));
});

it('keeps an email until its last delivery is deleted', async () => {
  const { emails, tester, operations, cleaner } = await startByHand({ answer: refuseAll });
  const { deliveries } = await emails.sendMail(reset);
  await operations.cancel(deliveries[0]!.id, by);
  await operations.replay({ handler: 'email-queue', again: true }, by);
  await until('it is replayed', async () => (await fixture.rows()).length === 2);
  await database.query('DELETE FROM deliveries.deliveries WHERE id = $1', [deliveries[0]!.id]);
  expect(await tester.drain()).toMatchObject([{ outcome: 'failed', error: '550' }]);
  expect(await fixture.stored()).toBe(1);

  await tester.clock.advance('100d');
  await cleaner.runOnce();
  expect([await fixture.rows(), await fixture.stored()]).toEqual([[], 0]);
});

it.each([
  ['unknown_key', keys('b')],
  ['wrong_key', keys('b').replace('b', 'a')],
])('sends nothing and loses nothing with %s', async (error, encryptionKeys) => {
  await sharedByHand().emails.sendMail(reset);
  const wrong = await startByHand({ email: { encryptionKeys } });
  expect(await wrong.tester.drain()).toContainEqual(expect.objectContaining({ outcome: 'retried', error }));
  await wrong.tester.clock.advance('2d');
  expect(await wrong.tester.settled()).toMatchObject([{ status: 'failed', error: 'expired' }]);
  expect(wrong.sent).toEqual([]);
  expect(wrong.log.join()).toContain('encryptionKeys');

  const { tester, operations, sent } = await startByHand({ email: { encryptionKeys: keys('b', 'a') } });
  await operations.retry((await fixture.rows())[0].id, by);
  await tester.drain();
  expect(sent).toMatchObject([reset]);
});

it('does not send an email whose row was copied to another event', async () => {
  const { emails, tester, sent } = sharedByHand();
  const first = await emails.sendMail(reset);
  await emails.sendMail({ ...reset, to: bob });
  const copy =
    'UPDATE deliveries.queued_emails SET sealed = (SELECT sealed FROM deliveries.queued_emails WHERE event_id = $1)';
  await database.query(copy, [first.eventId]);
  expect((await tester.drain()).slice(0, 2)).toMatchObject([{ outcome: 'succeeded' }, { error: 'wrong_key' }]);
  expect(sent).toHaveLength(1);
});

testWithPgBouncer('sends a large email, reacts and forgets behind a pooler', async () => {
  const bouncer = fixture.keep(await startPgBouncer(database.url));
  const content = randomBytes(3_000_000);
  const received: Buffer[] = [];
  const imports = queueImports(({ attachments }) => void received.push(attachments[0].content));
  const providers = [handlerOf(emailSent(queuedEmail, 'email-queue'), { name: 'sent' })];
  const { module, recorder } = await fixture.startAt(bouncer.url, providers, { imports, listen: false });
  await module.get(EmailQueue).sendMail({ ...reset, attachments: [{ content }] });
  await fixture.reach(2);
  expect(received.map((bytes) => bytes.equals(content))).toEqual([true]);
  expect(await recorder.transaction((tx) => module.get(EmailQueue).forget(tx, ada))).toBe(2);
});

describe('an address', () => {
  /** Queues emails to Ada in several spellings and under two keys, and some to others. Returns the ids of Ada's. */
  async function queueUnderTwoKeys(providers: unknown[] = []) {
    const old = sharedByHand();
    const app = await startByHand({
      email: { encryptionKeys: keys('b', 'a') },
      providers,
      answer: ({ subject }) => (subject === 'fails' ? refuseAll() : {}),
    });
    const queued = [
      await old.emails.sendMail({ ...reset, to: 'Ada@Example.com' }),
      await app.emails.sendMail({ ...reset, to: [`"L., Ada" <${ada}>`, bob], subject: 'fails' }),
      await old.emails.sendMail({ ...reset, to: { name: 'Ada', address: ` ${ada}\n` } }),
      await app.emails.sendMail({ ...reset, to: 'undisclosed-recipients:;', bcc: ada }),
    ];
    await app.emails.sendMail({ ...reset, to: bob, cc: ada });
    await app.emails.sendMail({ ...reset, to: 'ada@bücher.example' });
    return { ...app, ids: queued.map(({ deliveries }) => deliveries[0]!.id).toReversed() };
  }

  const idsIn = (hits: any[]) => hits.map(({ message }) => message.id);

  it('is found under every key, newest first, but only by those who may see recipients', async () => {
    const { operations, ids } = await queueUnderTwoKeys();
    for (const text of [ada, ' ADA@example.com\n', `Ada <${ada}>`, `mailto:${ada}`, `"${ada}"`, `${ada},`]) {
      expect([text, idsIn(await operations.search(text, { recipients: true }))]).toEqual([text, ids]);
    }
    expect(await operations.search('ada@xn--bcher-kva.example', { recipients: true })).toHaveLength(1);
    expect(await operations.search(ada)).toEqual([]);
    for (const text of ['eve@example.com', '@', '<@>']) {
      expect(await operations.search(text, { recipients: true })).toEqual([]);
    }
  });

  it('is found page by page across keys', async () => {
    const apps = [sharedByHand(), await startByHand({ email: { encryptionKeys: keys('b', 'a') } })];
    const ids: string[] = [];
    for (let n = 0; n < 25; n++) ids.unshift((await apps[n % 2]!.emails.sendMail(reset)).deliveries[0]!.id);
    const first: any[] = await apps[1]!.operations.search(ada, { recipients: true });
    const second = await apps[1]!.operations.search(ada, { recipients: true, after: first.at(-1).next });
    expect(idsIn([...first, ...second])).toEqual(ids);
  });

  it('is forgotten under every key with its reactions, in the caller’s transaction', async () => {
    const { emails, recorder, operations, tester } = await queueUnderTwoKeys([
      handlerOf(emailSent(queuedEmail, 'email-queue'), { name: 'sent' }),
      handlerOf(gaveUp(queuedEmail, 'email-queue'), { name: 'lost' }),
    ]);
    await tester.drain();
    await emails.sendMail(reset, { data: { note: 'CANARY' } });
    const [{ recipient }] = await fixture.rows(`status = 'pending'`);
    const undone = recorder.transaction((tx) => emails.forget(tx, ada).then(() => Promise.reject(new Error('Undone'))));
    await expect(undone).rejects.toThrow('Undone');
    expect(await fixture.stored()).toBe(2);

    expect(await recorder.transaction((tx) => emails.forget(tx, ' ADA@example.com'))).toBe(9);
    expect([await fixture.stored(), (await fixture.rows()).length]).toEqual([0, 4]);
    expect(await operations.search(ada, { recipients: true })).toEqual([]);
    await database.query('DELETE FROM deliveries.delivery_purges');
    expect(fixture.dump()).not.toMatch(new RegExp(`CANARY|${recipient.queuedEmailTo}`));
    for (const address of [undefined, '', ' ']) {
      const forgetting = recorder.transaction((tx) => emails.forget(tx, address!));
      await expect(forgetting).rejects.toThrow('the address to forget must be text');
    }
  });
});

describe('a role without rights on the table', () => {
  const role = `mailing_${randomBytes(4).toString('hex')}`;
  const urlOfRole = () => Object.assign(new URL(database.url), { username: role, password: 'test' }).href;
  beforeAll(async () => {
    await database.query(`CREATE ROLE ${role} LOGIN PASSWORD 'test'`);
    fixture.onCleanup(() => database.query(`DROP OWNED BY ${role}; DROP ROLE ${role}`));
    const grants = grantsOf('rights', 'application', role).filter((grant) => !grant.includes('queued_emails'));
    await database.query(grants.join(';'));
  });
  const rightsFindings = async ({ module }: any) =>
    (await module.get(Doctor).examine()).filter(({ topic }: any) => topic === 'rights');

  it('sends, purges and satisfies doctor in an application without EmailQueue', async () => {
    const signedUp = deliveryEvent('signed_up');
    class Welcome {
      @EmailHandler(signedUp, { name: 'welcome', recipient: () => ({ id: 1 }) })
      letter() {
        return reset;
      }
    }
    const imports = [MailerModule.forRoot({ transport: { jsonTransport: true } }), EmailModule.forRoot()];
    const app = await fixture.startAt(urlOfRole(), [Welcome], { migrate: false, imports });
    await record(app, signedUp());
    expect(await fixture.ended()).toMatchObject([{ status: 'succeeded' }]);
    await app.recorder.transaction((tx) => app.operations.purge(tx, 'email.handlers', { recipient: { id: 1 } }));
    expect(await rightsFindings(app)).toMatchObject([
      { status: 'ok', text: expect.stringContaining('Another feature may need more') },
    ]);
  });

  it('gets the GRANT from doctor once an application has EmailQueue', async () => {
    const action = `GRANT SELECT, INSERT ON deliveries.queued_emails TO ${role};`;
    const app = await fixture.startAt(urlOfRole(), [], { migrate: false, imports: queueImports(), run: [] });
    expect(await rightsFindings(app)).toMatchObject([{ status: 'problem', action }]);
    const other = await fixture.startAt(urlOfRole(), [], { migrate: false });
    expect(await rightsFindings(other)).toMatchObject([{ status: 'note', action }]);
  });
});
