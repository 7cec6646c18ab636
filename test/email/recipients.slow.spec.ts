import { DeliveryHandler, deliveryEvent, failed, gaveUp, succeeded } from 'nest-deliveries';
import { EmailHandler, EmailHealthIndicator, EmailModule, emailSent, nodemailerTransport } from 'nest-deliveries/email';
import { captureLog } from '../support/captured-log';
import type { TestOptions } from '../support/deliveries-app';
import { record, useApp } from '../support/fixture';
import { firstInCi } from '../support/long-run';
import { until } from '../support/until';
import { dumpOf, keys } from '../support/channels/email-queue';
import { receiptTo, statuses, useMail } from './support/harness';
import { from } from '../support/channels/email-kinds';
import { expectedCopies, mixes, mixLetters } from './support/mixes';
import { startRelay, type TestRelay } from '../support/servers/relay';
import { nodemailers, smtpWays } from './support/transports';

const deferral = '450 4.1.2 Recipient address rejected: Domain not found';
const refusal = '550 5.1.1 User unknown';

// The last way is the newest nodemailer, which the tests of email handlers below use in CI.
describe.each(firstInCi(Object.entries(smtpWays), 3))('%s', (_, way) => {
  const mail = useMail();

  it('gives each recipient one copy in every mix, also in another process and after an operator’s retry', async () => {
    const state = { defers: true, refusesTo: true };
    const isRefused = (address: string) =>
      address.startsWith('refused') && (state.refusesTo || !address.includes('-0@'));
    const onRecipient = (address: string) => {
      if (isRefused(address)) return refusal;
      return state.defers && address.startsWith('deferred') ? deferral : undefined;
    };
    const relay = mail.keep(await startRelay({ onRecipient, onLogin: () => undefined }));
    const copies = () => Object.fromEntries(mixes.flat().map((address) => [address, relay.received(address).length]));

    const first = await mail.start(undefined, await way.options(relay.port, 10_000));
    await first.send(...mixLetters);
    await until('each email has ended or was retried', async () =>
      (await mail.rows()).every(({ status, attempts }) => status !== 'pending' || attempts > 1),
    );
    await first.app.close();

    state.defers = false;
    const second = await mail.start(undefined, await way.options(relay.port, 10_000));
    const rows = await mail.ended();
    expect(statuses(rows)).toEqual({ succeeded: 18, failed: 9 });
    expect(copies()).toEqual(expectedCopies(isRefused));

    state.refusesTo = false;
    for (const { id, status } of rows) {
      if (status === 'failed') await second.app.operations.retry(id, { actor: 'test' });
    }
    expect(statuses(await mail.ended())).toEqual({ succeeded: 27 });
    expect(copies()).toEqual(expectedCopies(isRefused));

    // All recipients of an email get the same headers, whichever attempt has reached them.
    const headersOf = (address: string) => relay.received(address)[0]?.match(/^(To|Cc|Bcc|From|Message-ID): .*/gim);
    for (const mix of mixes) {
      for (const address of mix.filter((each) => !isRefused(each))) {
        expect(headersOf(address)).toEqual(headersOf(mix[0]));
      }
    }
    expect(mail.log().join()).not.toContain('@example.com');
  });
});

describe('an application’s own transport', () => {
  const mail = useMail();

  it('gets only the documented fields on a first attempt, with and without copies', async () => {
    const send = jest.fn(async (_message: object, _context: object) => ({ outcome: succeeded() }));
    const message = (to: string) => receiptTo(to, to.startsWith('ada') ? { cc: 'cleo@example.com' } : {});
    await (
      await mail.start(undefined, { email: { transport: { send } }, message })
    ).send('ada@example.com', 'bob@example.com');
    await mail.ended();
    const fields = ['id', 'channel', 'signal'];
    expect(send.mock.calls.map(([, context]) => Object.keys(context))).toEqual([fields, fields]);
    expect(send.mock.calls.flatMap(([given]) => Object.keys(given).filter((key) => key.endsWith('cc')))).toEqual([
      'cc',
    ]);
  });
});

describe('an email handler', () => {
  const fixture = useApp({ database: 'shared' });
  afterEach(() => fixture.database.truncate('deliveries.deliveries, deliveries.events, deliveries.delivery_orderings'));
  const [ada, bob] = ['ada@example.com', 'bob@example.com'];
  const wanted = deliveryEvent<{ n: number }>('wanted');
  let relay: TestRelay;
  let deferred: Set<string>;
  let reactions: string[];
  let senders: string[];

  beforeEach(() => {
    [deferred, reactions, senders] = [new Set([bob]), [], []];
    relay.mailboxes.clear();
  });

  beforeAll(async () => {
    const onMailFrom = ({ address }: { address: string }, _: unknown, done: () => void) => (
      senders.push(address),
      done()
    );
    relay = fixture.keep(
      await startRelay({ onRecipient: (to) => (deferred.has(to) ? '451 4.3.0 Try again' : undefined) }, { onMailFrom }),
    );
  });

  interface Options extends TestOptions {
    readonly encryptionKeys?: string;
    readonly wrap?: (mail: any) => object;
  }

  async function start(
    recipients: (n: number) => object,
    { encryptionKeys, wrap = (mail) => mail, ...options }: Options = {},
  ) {
    class Letters {
      @EmailHandler(wanted, { name: 'letters', orderingKey: () => 'all' })
      letter({ n }: { n: number }) {
        return { subject: `Letter ${n}`, text: 'Hello.', ...recipients(n) };
      }

      @DeliveryHandler(emailSent(wanted, 'letters'), { name: 'sent' })
      sent({ payload }: { payload: { n: number } }) {
        reactions.push(`sent ${payload.n}`);
      }

      @DeliveryHandler(gaveUp(wanted, 'letters'), { name: 'lost' })
      lost() {
        reactions.push('lost');
      }
    }
    const transporter = nodemailers[11]({ host: '127.0.0.1', port: relay.port });
    const transport = nodemailerTransport({ sendMail: (mail) => transporter.sendMail(wrap(mail)) });
    const imports = [EmailModule.forRoot({ from, transport, ...(encryptionKeys && { encryptionKeys }) })];
    return { app: await fixture.start([Letters], { ...options, imports }), log: captureLog() };
  }

  /** Starts one application for a `describe` block. Each test passes its recipients to the returned function. */
  function share(options?: Options) {
    let current: (n: number) => object;
    const started = fixture.share(() => start((n) => current(n), options));
    return (recipients: typeof current) => {
      current = recipients;
      return started();
    };
  }

  const emails = () => fixture.rows(`channel = 'email.handlers'`);
  const retried = (times: number) => until('the email was retried', async () => (await emails())[0].attempts > times);
  const copies = () => [ada, bob].map((address) => relay.received(address).length);

  describe('with the default options', () => {
    const withRecipients = share();

    it('records emailSent once and frees the ordering key at once, while a deferred copy is retried', async () => {
      const { app } = withRecipients((n) => (n === 1 ? { to: ada, cc: bob } : { to: 'cleo@example.com' }));
      await record(app, wanted({ n: 1 }), wanted({ n: 2 }));
      await until('both emails were reported as sent', () => reactions.length === 2);
      await retried(3);
      expect(await fixture.rows(`status = 'pending' AND channel = 'email.handlers'`)).toMatchObject([
        { last_error: 'copy_deferred' },
      ]);
      expect((await app.module.get(EmailHealthIndicator).check()).email.status).toBe('up');

      deferred.clear();
      expect(statuses(await fixture.ended())).toEqual({ succeeded: 4 });
      expect([copies(), reactions.toSorted()]).toEqual([
        [1, 1],
        ['sent 1', 'sent 2'],
      ]);
      expect(new Set(senders)).toEqual(new Set([from.address]));
    });

    it('keeps the sender of an envelope that the email sets', async () => {
      const { app } = withRecipients(() => ({
        to: 'list@example.com',
        envelope: { from: 'bounces@shop.example', to: ada, bcc: bob },
      }));
      await record(app, wanted({ n: 1 }));
      await retried(1);
      deferred.clear();
      await fixture.ended();
      expect([copies(), relay.mailboxes.size, new Set(senders)]).toEqual([
        [1, 1],
        2,
        new Set(['bounces@shop.example']),
      ]);
    });

    it('stores nothing for an email that all recipients get at once', async () => {
      deferred.clear();
      const { app } = withRecipients(() => ({ to: ada, cc: bob }));
      await record(app, wanted({ n: 1 }));
      await fixture.ended();
      expect(await emails()).toMatchObject([{ email_progress: null, ordering_key: expect.any(String) }]);
    });
  });

  it.each<[string, TestOptions]>([
    ['maxAge', { channels: { 'email.handlers': { maxAge: '1m', retry: ['55s'] } } }],
    ['maxAttempts', { channels: { 'email.handlers': { maxAttempts: 2 } } }],
  ])('succeeds if only a copy remains at %s', async (_, options) => {
    const { app } = await start(() => ({ to: ada, cc: bob }), options);
    await record(app, wanted({ n: 1 }));
    expect(statuses(await fixture.ended())).toEqual({ succeeded: 2 });
    expect([copies(), reactions]).toEqual([[1, 0], ['sent 1']]);
  });

  const throwError = (): never => {
    throw new Error('The order is gone');
  };

  describe('with three attempts', () => {
    const withRecipients = share({ channels: { 'email.handlers': { maxAttempts: 3 } } });

    it.each([
      ['throws', throwError],
      ['fails', () => failed('gone')],
      ['returns an invalid email', () => ({ to: 'nobody' })],
    ])('succeeds if only a copy remains and the handler then %s', async (_, later) => {
      let calls = 0;
      const { app } = withRecipients(() => (++calls === 1 ? { to: ada, cc: bob } : later()));
      await record(app, wanted({ n: 1 }));
      expect(statuses(await fixture.ended())).toEqual({ succeeded: 2 });
      expect([copies(), reactions]).toEqual([[1, 0], ['sent 1']]);
    });

    it('fails if the handler keeps throwing and only a copy has arrived', async () => {
      let calls = 0;
      const { app } = withRecipients(() => (++calls === 1 ? { to: bob, cc: ada } : throwError()));
      await record(app, wanted({ n: 1 }));
      expect(statuses(await fixture.ended())).toEqual({ succeeded: 1, failed: 1 });
      expect(reactions).toEqual(['lost']);
    });
  });

  it('knows its recipients after they were reordered and the key was changed, and stores no address', async () => {
    deferred = new Set([ada]);
    const first = await start(() => ({ to: [ada, bob] }), { encryptionKeys: keys('a') });
    await record(first.app, wanted({ n: 1 }));
    await retried(1);
    await first.app.close();
    expect((await emails())[0].email_progress).toEqual({ finished: [expect.stringMatching(/^[\w-]{12}$/)] });
    expect(dumpOf(fixture.database.url)).not.toContain('@example.com');

    deferred.clear();
    await start(() => ({ to: ['Bob <BOB@example.com>', ada] }), { encryptionKeys: keys('b', 'a') });
    await fixture.ended();
    expect([copies(), relay.mailboxes.size, reactions]).toEqual([[1, 1], 2, ['sent 1']]);
  });

  it('stops retrying a copy if a wrapper drops the envelope', async () => {
    const { app } = await start(() => ({ to: ada, cc: bob }), { wrap: (mail) => ({ ...mail, envelope: undefined }) });
    await record(app, wanted({ n: 1 }));
    await fixture.ended();
    expect(await emails()).toMatchObject([{ status: 'succeeded', attempts: 2 }]);
  });
});
