import { randomBytes } from 'node:crypto';
import { deliveryEvent, type DeliveryOperations, gaveUp } from 'nest-deliveries';
import { EmailQueue, InvalidEmailError, queuedEmail } from 'nest-deliveries/email';
import { Client } from 'pg';
import { ServedPage } from '../../support/operators/served-page';
import { runCommand } from '../../support/operators/commands';
import { handlerOf } from '../../support/handlers/handlers';
import { checkout, lastRelease } from '../../support/releases/checkout';
import { compileDeliveriesApp } from '../../support/deliveries-app';
import { grantsOf } from '../../support/documented-grants';
import { ada, queueImports, refusal, reset, useQueue } from '../../support/channels/email-queue';

const fixture = useQueue();
const { database } = fixture;
const accountCreated = deliveryEvent<{ id: string }>('account_created', { subject: ({ id }) => id });
const orderPaid = deliveryEvent<{ id: string }>('order_paid', { subject: ({ id }) => id });
const refuse = (): Promise<never> => Promise.reject(refusal(550));

/** The deliveries in a story, each as its handler and its status. */
async function storyOf(operations: DeliveryOperations, text: string): Promise<string[]> {
  const { entries } = await operations.story(text);
  return entries.flatMap(({ deliveries }) => deliveries).map(({ receiver, status }) => `${receiver.lane} ${status}`);
}

describe('an email with about', () => {
  const app = fixture.shareApp({
    providers: [
      handlerOf(accountCreated, { name: 'crm' }),
      handlerOf(gaveUp(queuedEmail, 'email-queue'), { name: 'lost' }),
      handlerOf(orderPaid, { name: 'receipt' }, async () => {
        await queue.sendMail(reset);
        await queue.sendMail(reset, { about: 'acc_1' });
      }),
    ],
  });
  let queue: EmailQueue;

  it('is in the story of that subject when it has failed, with its reaction', async () => {
    const { recorder, emails, operations } = app(refuse);
    await recorder.transaction(async (tx) => {
      await recorder.record(tx, accountCreated({ id: 'acc_1' }));
      await emails.sendMail(reset, { tx, about: 'acc_1' });
    });
    await emails.sendMail(reset, { about: 'acc_2' });
    await fixture.reach(3);

    expect(await storyOf(operations, 'acc_1')).toEqual(['crm succeeded', 'email-queue failed', 'lost succeeded']);
    const { entries } = await operations.story('acc_1');
    expect(entries.slice(0, 2).map(({ subject }) => subject)).toEqual(['acc_1', 'acc_1']);
    const { deliveries } = await operations.list({ handler: 'email-queue' });
    expect(deliveries.map(({ subject }) => subject)).toEqual(['acc_2', 'acc_1']);
    expect((await runCommand(['story', 'acc_1'], database.url)).stdout).toMatch(
      /Queued email[^]*To the mail server.*failed/,
    );
  });

  it('stays in the story of the event whose handler has queued it', async () => {
    const { recorder, emails, operations } = app();
    queue = emails;
    await recorder.emit(orderPaid({ id: 'ord_1' }));
    await fixture.reach(3);

    expect(await storyOf(operations, 'ord_1')).toEqual([
      'receipt succeeded',
      'email-queue succeeded',
      'email-queue succeeded',
    ]);
    expect(await storyOf(operations, 'acc_1')).toEqual(['receipt succeeded', 'email-queue succeeded']);
  });

  it('is found and forgotten by its address, which also erases the subject', async () => {
    const { recorder, emails, operations } = app(refuse);
    await emails.sendMail(reset, { about: 'ERASED' });
    await emails.sendMail({ ...reset, to: 'bob@example.com' }, { about: 'KEPT' });
    await fixture.reach(2);
    const hits: any[] = await operations.search(ada, { recipients: true });
    expect(hits.map(({ message }) => message.subject)).toEqual([expect.stringMatching(/^email-to:/), 'ERASED']);
    expect(fixture.dump()).toContain('ERASED');

    expect(await recorder.transaction((tx) => emails.forget(tx, ada))).toBe(2);

    expect(fixture.dump()).not.toContain('ERASED');
    expect(await storyOf(operations, 'KEPT')).toEqual(['email-queue failed', 'lost succeeded']);
  });

  it('is selected by each subject of a list, all of which are forgotten with its address', async () => {
    const { recorder, emails, operations } = app(refuse);
    const about = [1, 2, 3, 4, 5].map((n) => `ERASED ${n}`);
    await emails.sendMail(reset, { about, group: 'ERASED 1' });
    await fixture.reach(1);

    for (const subject of about) {
      expect((await operations.list({ subject })).deliveries).toMatchObject([{ subject: 'ERASED 1' }]);
      expect(await storyOf(operations, subject)).toEqual(['email-queue failed', 'lost succeeded']);
    }
    await recorder.transaction((tx) => emails.forget(tx, ada));

    expect(await database.query('SELECT name FROM deliveries.delivery_subjects')).toEqual([]);
  });

  it('leaves the story with its delivery, and can still be forgotten', async () => {
    const { recorder, emails, operations } = app();
    await emails.sendMail(reset, { about: 'ERASED' });
    await fixture.reach(1);
    await database.query('DELETE FROM deliveries.deliveries');
    expect(await storyOf(operations, 'ERASED')).toEqual([]);

    await recorder.transaction((tx) => emails.forget(tx, ada));

    expect(fixture.dump()).not.toContain('ERASED');
  });

  it('is in the story of the first call with its dedupeKey', async () => {
    const { emails, operations } = app();
    await emails.sendMail(reset, { about: 'acc_1', dedupeKey: 'welcome' });
    for (const about of ['acc_1', 'acc_2']) {
      const { deliveries } = await emails.sendMail(reset, { about, dedupeKey: 'welcome' });
      expect(deliveries).toMatchObject([{ state: 'duplicate' }]);
    }
    await fixture.reach(1);

    expect(await storyOf(operations, 'acc_1')).toEqual(['email-queue succeeded']);
    expect(fixture.dump()).not.toContain('acc_2');
  });

  it('is still found by its group if that is the same text', async () => {
    const { emails, operations } = app();
    await emails.sendMail(reset, { about: 'acme', group: 'acme' });
    await fixture.reach(1);

    expect(await storyOf(operations, 'acme')).toEqual(['email-queue succeeded']);
    expect((await operations.list({ customer: 'acme' })).deliveries).toHaveLength(1);
  });

  it.each([42, 42n, 'é'.repeat(100_000)].map((about) => [String(about).slice(0, 5), about] as const))(
    'takes what an event takes as its subject: %s',
    async (_, about) => {
      const { emails, operations } = app();
      await emails.sendMail(reset, { about });
      await fixture.reach(1);

      expect(await storyOf(operations, String(about))).toEqual(['email-queue succeeded']);
    },
  );

  it.each([
    ['an object', { id: 1 }],
    ['a boolean', true],
    ['NaN', NaN],
    ['a NUL character', 'a\0b'],
    ['half of a surrogate pair', 'a\ud800'],
  ])('is refused for %s, and the transaction stays usable', async (_, about) => {
    const { recorder, emails } = app();
    await recorder.transaction(async (tx) => {
      const refused = emails.sendMail(reset, { tx, about: about as never });
      await expect(refused).rejects.toThrow(InvalidEmailError);
      await expect(refused).rejects.toMatchObject({ message: expect.stringContaining('about ') });
      await emails.sendMail(reset, { tx });
    });

    expect(await fixture.ended()).toHaveLength(1);
  });
});

it('keeps the subject for the delivery that a replay adds', async () => {
  const { emails, operations } = await fixture.start({ answer: refuse });
  const { deliveries } = await emails.sendMail(reset, { about: 'acc_1' });
  await fixture.reach(1, 'failed');
  await operations.cancel(deliveries[0]!.id, { actor: 'ada' });

  await operations.replay({ handler: 'email-queue', subject: 'acc_1', again: true }, { actor: 'ada' });
  await fixture.reach(1, 'failed');

  expect(await storyOf(operations, 'acc_1')).toEqual(['email-queue cancelled', 'email-queue failed']);
});

it('takes one statement with about, and the same statement as ever with an empty one', async () => {
  const { recorder, emails } = await fixture.start({ run: [], pollInterval: '1h' });
  await recorder.transaction(async (tx) => {
    await emails.sendMail(reset, { tx });
    const { mock } = jest.spyOn((await tx.queryRunner!.connect()) as Client, 'query');
    const statementsFor = async (about: string | null | undefined): Promise<string[]> => {
      const before = mock.calls.length;
      await emails.sendMail(reset, { tx, about });
      return mock.calls.slice(before).map(([query]: unknown[]) => (query as { text?: string }).text ?? String(query));
    };

    const plain = await statementsFor(undefined);
    expect(plain).toEqual([expect.stringContaining('.record_subject(')]);
    expect([await statementsFor(null), await statementsFor('')]).toEqual([plain, plain]);
    expect(await statementsFor('acc_1')).toHaveLength(1);
  });

  const keys = (await fixture.rows()).map(({ payload }) => Object.keys(payload).toSorted().join());
  expect(keys).toEqual([...Array.from({ length: 4 }, () => 'data,group,toHash'), 'about,data,group,toHash']);
});

it('needs no more than the rights of the last release', async () => {
  const role = `application_${randomBytes(4).toString('hex')}`;
  await database.query(`CREATE ROLE ${role} LOGIN PASSWORD 'test'`);
  fixture.onCleanup(() => database.query(`DROP OWNED BY ${role}; DROP ROLE ${role}`));
  await database.query(grantsOf('rights', 'application', role, checkout(lastRelease)).join(';'));
  const url = Object.assign(new URL(database.url), { username: role, password: 'test' }).href;
  const { module, operations } = await fixture.startAt(url, [], { migrate: false, imports: queueImports() });

  for (const dedupeKey of [null, 'welcome']) {
    await module.get(EmailQueue).sendMail(reset, { about: 'acc_1', dedupeKey });
  }
  await fixture.reach(2);

  expect(await storyOf(operations, 'acc_1')).toEqual(['email-queue succeeded', 'email-queue succeeded']);
});

it('shows about as text, opens the story of a lone email, and still links to the emails to its address', async () => {
  const about = '<img src=x> "acc" & 1';
  const admin = { guards: [{ canActivate: () => true }], isOperator: () => true, canSeePayload: () => true };
  const module = await compileDeliveriesApp(database.url, [], { admin, imports: queueImports(refuse) });
  const app = fixture.keep(module.createNestApplication());
  await app.listen(0, '127.0.0.1');
  const { deliveries } = await app.get(EmailQueue).sendMail(reset, { about });
  await fixture.reach(1, 'failed');
  const root = `${await app.getUrl()}/admin/deliveries`;

  const story = await ServedPage.open(`${root}/search?q=${encodeURIComponent(about)}`);
  expect(story.text).toContain(`The story of “${about}” 1 delivery: 1 failed.`);
  const delivery = await ServedPage.open(`${root}/messages/${deliveries[0]!.id}`);
  const toAddress = await delivery.follow(/^All emails to this address$/);
  expect(toAddress.headline).toBe('The emails to one address');
  for (const page of [story, delivery, toAddress, await ServedPage.open(`${root}/messages`)]) {
    expect(page.text).toContain(about);
    expect(page.html).not.toContain('<img');
  }
});
