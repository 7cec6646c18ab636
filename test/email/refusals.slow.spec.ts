import { ChannelPauses, failed, Obstacles, retry } from 'nest-deliveries';
import { emailAddress, EmailHealthIndicator, outcomeOfSmtpError } from 'nest-deliveries/email';
import { until } from '../support/until';
import { readers, receiptTo, statuses, useMail } from './support/harness';
import { startRawRelay } from './support/raw-relay';
import { startRelay } from '../support/servers/relay';

const full = '554 5.2.2 mailbox full CANARY';
const denied = '554 5.7.1 Relay access denied';
const unroutable = '550 5.7.1 CANARY';

/** Each at another domain. */
const people = (count: number, name = 'reader'): string[] =>
  Array.from({ length: count }, (_, n) => `${name}@${n}.example`);

it.each([
  ['550 Too many requests', retry(550)],
  ['554 5.7.1 Rate limit exceeded, slow down', retry(554)],
  ['550 Message throttled', retry(550)],
  ['550 <throttled@example.com>: refused', failed(550)],
  ['554 5.4.6 Too many hops', failed(554)],
  [full, failed(554)],
  ['554 5.2.2 mailbox full; STOREDRV.Submission.Exception:MapiExceptionShutoffQuotaExceeded', retry(554)],
  ['554 5.2.2 mailbox full; STOREDRV.Deliver.Exception:QuotaExceededException', failed(554)],
])('outcomeOfSmtpError maps %j to %j', (response, outcome) => {
  for (const command of ['RCPT TO', 'DATA']) {
    expect(outcomeOfSmtpError({ command, response, responseCode: parseInt(response) })).toEqual(outcome);
  }
});

it('outcomeOfSmtpError does not blame the relay for an error of the mailer', () => {
  expect(outcomeOfSmtpError(new Error('Missing helper: "money"'))).toEqual(retry('mailer_error'));
  const invalid = Object.assign(new Error('No recipients defined'), { code: 'EENVELOPE', command: 'API' });
  expect(outcomeOfSmtpError(invalid)).toEqual(failed('invalid_email'));
});

describe('with a relay', () => {
  const mail = useMail();
  const pausesLogged = () => mail.log().filter((line) => line.includes('Paused channels'));

  it('waits for a greeting as long as for any other reply', async () => {
    const relay = mail.keep(await startRelay({}, { onConnect: (_, done) => void setTimeout(done, 5_200) }));
    await (await mail.start(relay.port)).send('ada@example.com');
    expect(await mail.ended()).toMatchObject([{ status: 'succeeded', attempts: 1 }]);
  });

  it('sends to the recipient if relaying is denied for a copy, and fails only an outside recipient', async () => {
    const relay = mail.keep(await startRelay({ onRecipient: (to) => (to.endsWith('.com') ? undefined : denied) }));
    const message = (to: string) => receiptTo(to, { cc: emailAddress('bob@outside.example') });
    const { send } = await mail.start(relay.port, { message });
    await send('ada@example.com');
    expect(await mail.ended()).toMatchObject([{ status: 'succeeded', attempts: 1 }]);
    expect(mail.log().join()).toContain('the relay rejected the recipient of a copy (554)');
    await send('cleo@outside.example');
    expect((await mail.ended())[1]).toMatchObject({ status: 'failed', error: '554' });
    expect([relay.received('ada@example.com').length, pausesLogged()]).toEqual([1, []]);
  });

  it.each([
    ['three emails in a row', 0, 3],
    ['a domain that has worked', 1, 1],
  ])('loses no email if all share a domain, and relaying is denied for %s', async (_, acceptedCount, deniedCount) => {
    let answer: string | undefined;
    const relay = mail.keep(await startRelay({ onRecipient: () => answer }));
    const { app, send } = await mail.start(relay.port);
    for (const to of readers(acceptedCount)) await send(`earlier-${to}`);
    await mail.ended();
    answer = denied;
    await send(...readers(deniedCount));
    await until('each is refused', async () => (await mail.rows()).some(({ error }) => error !== null));
    const health = app.module.get(EmailHealthIndicator);
    await until('the refusal is reported', async () => (await health.check()).email.status === 'degraded');
    answer = undefined;
    await until('all arrive', async () => (await mail.rows()).every(({ status }) => status === 'succeeded'));
    expect([...relay.mailboxes.values()].flat()).toHaveLength(acceptedCount + deniedCount);
  });

  it('retries the half of a burst that the relay throttles, without a pause', async () => {
    let count = 0;
    const onMessage = () => (++count <= 60 && count % 2 === 0 ? '550 Too many requests' : undefined);
    const relay = mail.keep(await startRelay({ onMessage }));
    await (await mail.start(relay.port)).send(...people(60));
    // The workers slow down for about ten seconds, until they find that it doesn't help.
    expect(statuses(await mail.ended(60_000))).toEqual({ succeeded: 60 });
    expect(pausesLogged()).toEqual([]);
  });

  it('pauses at the same refusal for several domains, and loses no email', async () => {
    let answer: string | undefined = full;
    const refused = new Set<string>();
    const relay = mail.keep(await startRelay({ onMessage: ([to]) => (answer && refused.add(to!), answer) }));
    const { app, send } = await mail.start(relay.port);
    await send(...people(60));
    expect(await mail.paused()).toBe('relay_refuses');
    await until('each was refused', async () => refused.size === 60 && statuses(await mail.rows())['pending'] === 60);
    expect((await app.module.get(EmailHealthIndicator).check()).email.status).toBe('degraded');
    answer = undefined;
    expect(statuses(await mail.ended())).toEqual({ succeeded: 60 });
    expect([...relay.mailboxes.values()].flat()).toHaveLength(60);
    expect([await mail.pauses(), pausesLogged().length]).toEqual([[], 1]);
    expect(await mail.everythingKept()).not.toContain('CANARY');
  });

  it('retries the emails that failed before the refusal had repeated, also in another process', async () => {
    let answer: string | undefined = full;
    const onRecipient = (to: string) => (to.startsWith('gone') ? '554 5.1.1 No such user' : answer);
    const relay = mail.keep(await startRelay({ onRecipient }));
    const other = await mail.start(relay.port);
    await other.send('early@other.example');
    await mail.ended();
    await other.app.close();
    const { send } = await mail.start(relay.port);
    for (const to of ['gone@example.com', ...people(2)]) {
      await send(to);
      expect(new Set((await mail.ended()).map(({ status }) => status))).toEqual(new Set(['failed']));
    }
    await send('third@example.org');
    await until('all but one wait', async () => statuses(await mail.rows())['pending'] === 4);
    answer = undefined;
    const rows = await mail.ended();
    expect(rows.filter(({ status }) => status !== 'succeeded')).toMatchObject([{ to: 'gone@example.com' }]);
  });

  it('loses no email if the refusal returns after a few successes', async () => {
    let [left, refusals] = [0, 0];
    const relay = mail.keep(await startRelay({ onMessage: () => (left-- > 0 ? undefined : (refusals++, full)) }));
    await (await mail.start(relay.port)).send(...people(15));
    await until('it has paused', () => pausesLogged().length === 1 && refusals >= 15);
    left = 5;
    await until('it has paused again', () => pausesLogged().length >= 2 && relay.mailboxes.size === 5);
    left = Infinity;
    await until('all have arrived', () => relay.mailboxes.size === 15);
    expect(statuses(await mail.ended())).toEqual({ succeeded: 15 });
  });

  it('fails bad addresses once another email succeeds, and holds that one for one probe at most', async () => {
    const relay = mail.keep(await startRelay({ onRecipient: (to) => (to.startsWith('bad') ? unroutable : undefined) }));
    const { app, send } = await mail.start(relay.port, { email: { probeInterval: '1s' } });
    const pause = jest.spyOn(app.module.get(ChannelPauses), 'pause');
    await send(...people(10, 'bad'));
    await mail.paused();
    await send(...people(5, 'bad-later'), 'ada@example.com');
    const before = pause.mock.calls.length;
    let pausesSince: number | undefined;
    await until('the good one has arrived', () => {
      pausesSince = pause.mock.calls.length - before;
      return relay.mailboxes.size === 1;
    });
    // The next pause may begin while it is being sent.
    expect(pausesSince).toBeLessThanOrEqual(1);
    const rows = await mail.ended();
    expect(statuses(rows)).toEqual({ failed: 15, succeeded: 1 });
    expect(rows.filter(({ status, error }) => status === 'failed' && error !== '550')).toEqual([]);
    expect(await mail.pauses()).toEqual([]);
  });

  describe('and a wording that is unknown', () => {
    async function start() {
      const relay = mail.keep(
        await startRelay({ onRecipient: (to) => (to.startsWith('bad') ? unroutable : undefined) }),
      );
      const { app, send } = await mail.start(relay.port, { email: { probeInterval: '10m' } });
      const deliver = async (to: string): Promise<void> => {
        await send(to);
        await until('it is sent', async () =>
          (await mail.rows()).some((row) => row.to === to && row.status === 'succeeded'),
        );
      };
      const notes = () =>
        app.module.get(Obstacles).current.filter(({ problem }) => problem.includes('several recipients'));
      return { app, send, deliver, notes };
    }

    it('sends the next email after five mistyped domains, without a pause or an alarm', async () => {
      const { app, send, deliver, notes } = await start();
      await send(...people(5, 'bad'));
      expect(await until('it is reported', () => notes()[0])).toMatchObject({ isNote: true });
      expect((await app.operations.situation()).severity).not.toBe('critical');
      await deliver('ada@example.com');
      await until('the bad ones have failed', async () => {
        await mail.database.query(
          `UPDATE deliveries.deliveries SET due_at = now() WHERE status = 'pending' AND claim_token IS NULL`,
        );
        return statuses(await mail.rows())['failed'] === 5;
      });
      expect([pausesLogged(), notes()]).toEqual([[], []]);
    });

    it('pauses once a domain that worked is refused too, and still tries the next email within seconds', async () => {
      const { send, deliver, notes } = await start();
      await deliver('ada@example.com');
      await send(...people(3, 'bad'));
      await until('it is reported', () => notes()[0]);
      await send('bad@example.com');
      expect(await mail.paused()).toBe('relay_refuses');
      await deliver('bob@example.org');
      expect([await mail.pauses(), notes()]).toEqual([[], []]);
    });
  });

  it.each<[string, string[], (to: string) => string]>([
    ['mailboxes that do not exist', people(6), () => '550 5.1.1 CANARY'],
    ['unknown users without an enhanced code', people(6), () => '550 No such user here'],
    ['recipients of one domain', readers(6), () => unroutable],
    ['different refusals', people(6), (to) => `550 5.7.${/\d/.exec(to)![0]} CANARY`],
  ])('fails %s without a pause', async (_what, recipients, onRecipient) => {
    const relay = mail.keep(await startRelay({ onRecipient }));
    await (await mail.start(relay.port)).send(...recipients);
    expect([statuses(await mail.ended()), pausesLogged()]).toEqual([{ failed: 6 }, []]);
  });

  it('says that a relay on loopback wants TLS, instead of blaming the password', async () => {
    const relay = mail.keep(await startRawRelay({ MAIL: '530 5.7.0 Must issue a STARTTLS command first' }));
    await (await mail.start(relay.port)).send('ada@example.com');
    expect(await until('the pause is logged', () => pausesLogged()[0])).toMatch(
      /^The relay requires TLS \(tls_required\).* Set requireTls: true/,
    );
  });
});
