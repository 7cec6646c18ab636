import { MailerModule, MailerService } from '@nestjs-modules/mailer';
import { simpleParser } from 'mailparser';
import { cancelled, deliveryEvent, gaveUp, HandlerDefinitionError, skipped, succeeded } from 'nest-deliveries';
import {
  email,
  emailAddress,
  EmailHandler,
  emailKind,
  EmailModule,
  EmailQueue,
  emailSent,
  queuedEmail,
} from 'nest-deliveries/email';
import { Client } from 'pg';
import { stopBackgroundPasses } from '../support/background-passes';
import { handlerOf } from '../support/handlers/handlers';
import { record } from '../support/fixture';
import { gate, until } from '../support/until';
import { ada, from, keys, refusal, reset, useQueue } from '../support/channels/email-queue';
import { Mailer4 } from './support/mailer-4';
import { startRelay, smtp } from '../support/servers/relay';

const fixture = useQueue();
const { database } = fixture;
const wanted = deliveryEvent<any>('wanted', { subject: () => 'invoice-7' });
const letterSent = emailSent(wanted, 'letters');
const queuedSent = emailSent(queuedEmail, 'email-queue');
const by = { actor: 'grace' };

function lettersOf(letter: (payload: any) => any = (payload) => payload, options: object = {}) {
  class Letters {
    @EmailHandler(wanted, { name: 'letters', ...options })
    letter(payload: any) {
      return letter(payload);
    }
  }
  return Letters;
}

/** A reaction that collects its payloads. */
function listenerOf(event: any, name = 'sent') {
  const seen: any[] = [];
  return { seen, provider: handlerOf(event, { name }, (payload) => void seen.push(payload)) };
}

it('reports the Message-ID that the relay got, wherever it was set, and no provider’s id over SMTP', async () => {
  const relay = fixture.keep(await startRelay());
  const hello = emailKind('hello', {}, { render: () => ({ subject: 'Hello', text: 'Hello.' }) });
  const raw = (to: string, header: string) => ({
    envelope: { from: ada, to },
    raw: `${header}\r\n\r\nMessage-ID: <body@a>`,
  });
  const letters: Record<string, (to: string) => object> = {
    generated: (to) => ({ to }),
    option: (to) => ({ to, messageId: 'option@shop.example' }),
    header: (to) => ({ to, headers: { 'message-id': '<header@shop.example>' } }),
    list: (to) => ({ to, headers: [{ key: 'Message-ID', value: 'list@shop.example' }] }),
    both: (to) => ({ to, messageId: '<option@shop.example>', headers: { 'Message-ID': '<header@shop.example>' } }),
    raw: (to) => raw(to, 'Message-Id:\r\n <raw@shop.example>'),
    'raw-without': (to) => raw(to, 'Subject: Hello'),
    kind: (to) => email(hello, emailAddress(to), {}),
  };
  const { seen, provider } = listenerOf(letterSent);
  const app = await fixture.startPlain([lettersOf((name) => letters[name]!(`${name}@example.com`)), provider], {
    imports: [
      MailerModule.forRoot({ transport: smtp(relay), defaults: { from } }),
      EmailModule.forRoot({ url: `smtp://127.0.0.1:${relay.port}`, from, kinds: [hello], templates: 'none' }),
    ],
  });
  const recorded = await record(app, ...Object.keys(letters).map((name) => wanted(name)));
  await fixture.reach(2 * recorded.length);

  for (const [index, name] of Object.keys(letters).entries()) {
    const { messageId = null } = await simpleParser(relay.received(`${name}@example.com`)[0]!, {});
    const deliveryId = recorded[index]!.deliveries[0]!.id;
    expect(seen.filter(({ payload }) => payload === name)).toEqual([
      { payload: name, deliveryId, messageId, providerId: null },
    ]);
  }
  const { entries } = await app.operations.story('invoice-7');
  expect(entries.filter(({ causedBy }) => causedBy !== null)).toHaveLength(recorded.length);
});

it('gives both reactions of a queued email its data, and each only its own outcome', async () => {
  const sent = listenerOf(queuedSent);
  const lost = listenerOf(gaveUp(queuedEmail, 'email-queue'), 'lost');
  const { emails } = await fixture.start({
    providers: [sent.provider, lost.provider],
    answer: ({ to }) => (to === ada ? { messageId: 'provider-1' } : Promise.reject(refusal(550))),
  });
  await emails.sendMail(reset, { data: { invoiceId: 1 }, group: 'invoices' });
  await emails.sendMail({ ...reset, to: 'bob@example.com' }, { data: { invoiceId: 2 } });
  await fixture.reach(3);
  await fixture.ended();
  expect(sent.seen).toMatchObject([
    { payload: { data: { invoiceId: 1 }, group: 'invoices' }, providerId: 'provider-1' },
  ]);
  expect(lost.seen).toMatchObject([{ payload: { data: { invoiceId: 2 }, group: null }, error: '550' }]);
  expect(JSON.stringify([sent.seen, lost.seen]).length).toBeLessThan(500);
  // Other applications give these handlers the failures that they store.
  const [stored] = await database.query<any>(
    `SELECT settings FROM deliveries.delivery_handlers WHERE name = 'email-queue'`,
  );
  expect(stored.settings.reactions).toEqual([{ channel: 'handlers', name: 'lost' }]);
});

it('is not recorded unless a transport has accepted the email', async () => {
  const { seen, provider } = listenerOf(letterSent);
  const outcomes: Record<string, object> = { skips: skipped('gone'), cancels: cancelled('no'), claims: succeeded() };
  const held = gate();
  const app = await fixture.start({
    providers: [lettersOf((name) => outcomes[name] ?? { to: `${name}@example.com` }), provider],
    answer: ({ to }) => (to.startsWith('held') ? held.passed : Promise.reject(refusal(550))),
  });
  const [cancelledInFlight] = await record(
    app,
    ...['held', 'refused', ...Object.keys(outcomes)].map((name) => wanted(name)),
  );
  await until('the transport has both', () => app.sent.length === 2);
  await app.operations.cancel(cancelledInFlight!.deliveries[0]!.id, by);
  held.open();
  await fixture.ended();
  await app.close();
  expect(await fixture.rows()).toHaveLength(5);
  expect(seen).toEqual([]);
});

it('is not recorded for an address that the mailer suppresses', async () => {
  const options = { transport: { jsonTransport: true }, defaults: { from }, suppress: (to: string) => to !== ada };
  const mailer = new (Mailer4 as any)(options);
  const providers = [{ provide: MailerService, useValue: mailer }];
  // oxlint-disable-next-line typescript/no-extraneous-class -- a dynamic module needs only a class to name it
  const mailerModule = { module: class Mail {}, global: true, providers, exports: [MailerService] };
  const { seen, provider } = listenerOf(queuedSent);
  const imports = [mailerModule, EmailModule.forRoot({ encryptionKeys: keys('a') })];
  const { module } = await fixture.startPlain([provider], { imports });
  for (const to of ['bounced@example.com', ada]) await module.get(EmailQueue).sendMail({ ...reset, to }, { data: to });
  await fixture.reach(3);
  expect(await fixture.ended()).toMatchObject([{ error: 'suppressed' }, { error: null }, { lane: 'sent' }]);
  expect(seen).toMatchObject([{ payload: { data: ada } }]);
  expect(await fixture.stored()).toBe(0);
});

it('commits together with the success, and comes once although the email went out twice', async () => {
  const { seen, provider } = listenerOf(queuedSent);
  await database.query(`
    CREATE SEQUENCE refusals;
    CREATE FUNCTION refuse_once() RETURNS trigger LANGUAGE plpgsql AS
      'BEGIN IF nextval(''public.refusals'') <= 2 THEN RAISE data_exception; END IF; RETURN NEW; END';
    CREATE TRIGGER refuse_once BEFORE INSERT ON deliveries.events
      FOR EACH ROW WHEN (starts_with(NEW.type, 'email_sent:')) EXECUTE FUNCTION refuse_once()`);
  fixture.onCleanup(() => database.query('DROP FUNCTION refuse_once CASCADE; DROP SEQUENCE refusals'));
  const { emails, sent } = await fixture.start({ providers: [provider] });
  await emails.sendMail(reset);
  await until(
    'both writes were refused',
    async () => (await database.query('SELECT FROM refusals WHERE last_value = 2')).length,
  );
  expect([await fixture.deliveries(), await fixture.stored()]).toMatchObject([[{ status: 'pending' }], 1]);

  await database.query('UPDATE deliveries.deliveries SET lease_expires_at = now()');
  await fixture.reach(2);
  expect(sent).toEqual([sent[0], sent[0]]);
  expect(seen).toMatchObject([{ messageId: sent[0].messageId }]);
});

it.each([
  ['within answerTimeout', '10m', 'timeout'],
  ['after the email has failed with no_answer', 100, 'no_answer'],
] as const)('is recorded for an answer that comes late, %s', async (_, answerTimeout, error) => {
  const { seen, provider } = listenerOf(queuedSent);
  const held = gate();
  const { emails } = await fixture.start({
    providers: [provider],
    channels: { 'email.handlers': { sendTimeout: 500 } },
    email: { answerTimeout },
    answer: () => held.passed.then(() => ({ messageId: 'late-1' })),
  });
  await emails.sendMail(reset);
  const isOverdue = `last_error = '${error}' AND (claim_token IS NULL) = ${error === 'no_answer'} AND status = '${error === 'timeout' ? 'pending' : 'failed'}'`;
  await until('it is overdue', async () => (await fixture.rows(isOverdue)).length);
  held.open();
  await fixture.reach(2);
  expect(seen).toMatchObject([{ providerId: 'late-1' }]);
  expect(await fixture.stored()).toBe(0);
});

it('stores the success although the provider’s id cannot be stored', async () => {
  const { seen, provider } = listenerOf(queuedSent);
  const { emails } = await fixture.start({ providers: [provider], answer: ({ id }) => ({ messageId: id }) });
  for (const id of ['a\0b', '\ud800', 'x'.repeat(600_000)]) await emails.sendMail({ ...reset, id });
  await fixture.reach(6);
  expect(seen.map(({ providerId }) => providerId)).toEqual([null, null, null]);
});

it('follows the emails of an ordering key, and keeps later events of the reaction behind it', async () => {
  const { seen, provider } = listenerOf(letterSent);
  const app = await fixture.start({ providers: [lettersOf(undefined, { orderingKey: () => 'all' }), provider] });
  await record(app, ...[1, 2, 3].map((step) => wanted({ to: ada, step })));
  await fixture.reach(6);
  expect(app.sent.map(({ step }) => step)).toEqual([1, 2, 3]);
  expect(seen).toHaveLength(3);
  const flags = await database.query(`SELECT may_have_backlog FROM deliveries.delivery_handlers WHERE name = 'sent'`);
  expect(flags).toEqual([{ may_have_backlog: true }]);
});

it('is recorded for a subscribed reaction by a process that was rolled back to before it', async () => {
  const { seen, provider } = listenerOf(queuedSent);
  const withReaction = { providers: [provider], handlers: { subscribe: true } };
  await (await fixture.start(withReaction)).close();
  const rolledBack = await fixture.start();
  await rolledBack.emails.sendMail(reset);
  await fixture.reach(1);
  await fixture.start(withReaction);
  await fixture.reach(2);
  expect(seen).toHaveLength(1);
});

it('adds no statement to an email without this reaction, and none that names the table of queued emails', async () => {
  stopBackgroundPasses(fixture);
  const imports = [MailerModule.forRoot({ transport: { jsonTransport: true } }), EmailModule.forRoot()];
  const providers = [lettersOf(), handlerOf(gaveUp(wanted, 'letters'), { name: 'lost' })];
  const app = await fixture.startPlain(providers, { imports, pollInterval: '1h', runsOperations: false, workers: 0 });
  const send = async () => {
    await record(app, wanted(reset));
    const query = jest.spyOn(Client.prototype, 'query');
    await app.workers.sendDue();
    const statements = query.mock.calls.map(([what]: any[]) => what.name ?? what.text ?? what);
    const texts = query.mock.calls.map(([what]: any[]) => what.text ?? what);
    query.mockRestore();
    return { statements, texts };
  };
  await send();
  const { statements, texts } = await send();
  expect(await fixture.ended()).toMatchObject([{ status: 'succeeded' }, { status: 'succeeded' }]);
  expect(statements.filter((name) => /settle/.test(name))).toEqual([
    expect.stringContaining('deliveries_settle_successes'),
  ]);
  expect(texts.filter((text) => /^BEGIN|queued_emails|record_story/.test(text))).toEqual([]);
});

it.each([
  [emailSent(wanted, 'crm'), 'needs an @EmailHandler, but "crm" is a @DeliveryHandler'],
  [emailSent(wanted, 'leters'), 'emailSent names the handler "leters"'],
  [emailSent(deliveryEvent('other'), 'letters'), 'Pass emailSent the event that it handles'],
  [emailSent(wanted, undefined as never), 'emailSent needs the name of a handler'],
  [emailSent(gaveUp(wanted, 'crm'), 'letters'), 'cannot react to gaveUp'],
  [queuedSent, 'exists only with the option encryptionKeys'],
])('stops the start if it could never come: %#', async (event, message) => {
  const imports = [MailerModule.forRoot({ transport: { jsonTransport: true } }), EmailModule.forRoot()];
  const providers = [lettersOf(), handlerOf(wanted, { name: 'crm' }), listenerOf(event).provider];
  const error = await fixture.startPlain(providers, { imports }).catch((thrown: any) => thrown);
  expect(error).toBeInstanceOf(HandlerDefinitionError);
  expect(error.message).toContain(message);
});
