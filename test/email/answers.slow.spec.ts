import { inspect } from 'node:util';
import { EmailHealthIndicator } from 'nest-deliveries/email';
import { isLongRun } from '../support/long-run';
import { until } from '../support/until';
import { useMail } from './support/harness';
import { type Answer, startProvider } from './support/provider';
import { type Behaviour, shortenReplyTimeout, startRawRelay, type Step } from './support/raw-relay';
import { type Letter, letter, type Server, type Way, ways } from './support/transports';

const mail = useMail();
const visitor = { name: 'A visitor', address: 'visitor@elsewhere.example' };

const ses = (status: number, type: string, message: string): Answer => [
  status,
  { message },
  { 'x-amzn-errortype': type },
];
const postmark = (status: number, ErrorCode: number, Message: string): Answer => [status, { ErrorCode, Message }];
const sendgrid = (status: number, message: string): Answer => [status, { errors: [{ message, field: null }] }];
const mailgun = (status: number, message: string): Answer => [status, { message }];
const resend = (statusCode: number, name: string, message: string): Answer => [
  statusCode,
  { statusCode, name, message },
];

/** How each server says the same thing, and what must follow. */
interface Situation extends Partial<Record<Exclude<Server, 'smtp'>, Answer>> {
  readonly smtp?: readonly [Step, Behaviour];
  readonly letter?: Partial<Letter>;
  readonly expected: { readonly isRetried: boolean; readonly pause?: string; readonly health: string };
}

const everywhere = (answer: Answer) => ({
  ses: answer,
  postmark: answer,
  sendgrid: answer,
  mailgun: answer,
  resend: answer,
});

const situations: Record<string, Situation> = {
  'a throttle': {
    smtp: ['MAIL', '454 Throttling failure: Maximum sending rate exceeded.'],
    ses: ses(429, 'TooManyRequestsException', 'Maximum sending rate exceeded.'),
    postmark: postmark(429, 0, 'Rate limit exceeded.'),
    sendgrid: sendgrid(429, 'too many requests'),
    mailgun: mailgun(429, 'Too many requests'),
    resend: resend(429, 'rate_limit_exceeded', 'Too many requests.'),
    expected: { isRetried: true, health: 'up' },
  },
  'a bad recipient': {
    smtp: ['RCPT', '550 5.1.1 <CANARY@example.com>: User unknown'],
    ses: ses(400, 'BadRequestException', 'Domain contains illegal character CANARY'),
    postmark: postmark(422, 406, 'You tried to send to a recipient that has been marked as inactive. CANARY'),
    sendgrid: sendgrid(400, 'Does not contain a valid address. CANARY'),
    mailgun: mailgun(400, 'to parameter is not a valid address. please check documentation CANARY'),
    resend: resend(422, 'validation_error', 'Invalid `to` field. CANARY'),
    expected: { isRetried: false, health: 'up' },
  },
  'a visitor as the sender': {
    letter: { from: visitor },
    smtp: ['dot', '550 The from address does not match a verified Sender Identity.'],
    ses: ses(
      400,
      'MessageRejected',
      `Email address is not verified. The following identities failed the check in region EU-WEST-1: ${visitor.address}`,
    ),
    postmark: postmark(422, 400, `The 'From' address you supplied is not a Sender Signature on your account.`),
    sendgrid: sendgrid(403, 'The from address does not match a verified Sender Identity.'),
    resend: resend(403, 'validation_error', 'The elsewhere.example domain is not verified.'),
    expected: { isRetried: false, health: 'up' },
  },
  'a used-up quota': {
    smtp: ['DATA', '550 5.4.5 Daily user sending limit exceeded'],
    ses: ses(429, 'TooManyRequestsException', 'Daily message quota exceeded.'),
    postmark: postmark(422, 405, 'Not allowed to send'),
    sendgrid: sendgrid(401, 'Maximum credits exceeded'),
    mailgun: mailgun(
      420,
      'Domain shop.example is not allowed to send: recipient limit exceeded, try again after Mon, 25 Aug 2025 07:00:31 UTC',
    ),
    resend: resend(429, 'daily_quota_exceeded', 'You have reached your daily email sending quota.'),
    expected: { isRetried: true, pause: 'relay_refuses', health: 'degraded' },
  },
  'a wrong stream': {
    postmark: postmark(422, 1235, "The stream provided: 'news' does not exist on this server."),
    expected: { isRetried: true, pause: 'relay_refuses', health: 'degraded' },
  },
  'a wrong key': {
    smtp: ['AUTH', '535 5.7.8 Authentication failed'],
    ses: ses(403, 'UnrecognizedClientException', 'The security token included in the request is invalid.'),
    postmark: postmark(401, 10, 'Request does not contain a valid Server token.'),
    sendgrid: sendgrid(401, 'The provided authorization grant is invalid, expired, or revoked'),
    mailgun: mailgun(401, 'Forbidden'),
    resend: resend(401, 'validation_error', 'API key is invalid'),
    expected: { isRetried: true, pause: 'login_rejected', health: 'degraded' },
  },
  'a reset': { smtp: ['MAIL', 'reset'], ...everywhere('lost'), expected: { isRetried: true, health: 'degraded' } },
};

const timeout: Situation = {
  smtp: ['MAIL', 'silence'],
  ...everywhere('silence'),
  expected: { isRetried: true, health: 'degraded' },
};

/** Starts a server and an application that sends to it. */
async function start({ server, options }: Way, timeoutMs: number) {
  const relay = mail.keep(await startRawRelay());
  const provider = mail.keep(await startProvider());
  const given = await options(server === 'smtp' ? relay.port : Number(new URL(provider.url).port), timeoutMs);
  const onSendError = jest.fn();
  // With a configured rate, the module doesn't learn one, so one situation doesn't slow down the next.
  const { app, send } = await mail.start(undefined, {
    ...given,
    email: { ...given.email, perSecond: 1_000, onSendError },
  });
  const accepted = () => relay.accepted.length + provider.accepted.length;
  const health = async () => (await app.module.get(EmailHealthIndicator).check()).email.status;

  /** Sends one email in a situation, and returns what has followed. The server then works again. */
  async function meet(situation: Situation) {
    const acceptedBefore = accepted();
    onSendError.mockClear();
    if (server === 'smtp') relay.behaviours.set(...situation.smtp!);
    else provider.script.answer = () => situation[server];
    await send(letter({ to: 'ada@example.com', ...situation.letter }));
    const { status } = await until('the first attempt has ended', async () =>
      (await mail.rows()).find((row) => row.error !== null || row.status !== 'pending'),
    );
    const [pause] = await mail.database.query<{ reason: string }>('SELECT reason FROM deliveries.delivery_pauses');
    const result = { isRetried: status === 'pending', pause: pause?.reason, health: await health() };
    const { calls } = onSendError.mock;
    expect(calls).not.toEqual([]);
    if (situation === situations['a bad recipient']) {
      expect(calls.map(([error]) => inspect(error, { depth: 5 }))).toEqual([expect.stringContaining('CANARY')]);
    }

    relay.behaviours.clear();
    provider.script.answer = () => undefined;
    const [row] = await mail.ended();
    // A short time limit can also end an attempt that the server has accepted.
    const copies = situation === timeout ? Math.min(1, accepted() - acceptedBefore) : accepted() - acceptedBefore;
    const end = `${row!.status}, ${copies}`;
    await mail.database.query('DELETE FROM deliveries.deliveries');
    await mail.database.query('DELETE FROM deliveries.delivery_pauses');
    return { ...result, end };
  }
  return { meet, send, accepted };
}

const expectationOf = ({ expected }: Situation) => ({
  ...expected,
  end: expected.isRetried ? 'succeeded, 1' : 'failed, 0',
});

/** CI lets one transport of each kind time out. */
const timedOutInCi = ['the relay in url', 'MailerService', 'the SDK of ses', '@nestjs/mail with resend'];
const timedOutWays = Object.entries(ways).filter(([name]) => isLongRun || timedOutInCi.includes(name));

describe.each(Object.entries(ways))('%s', (_, way) => {
  it('accepts an email, and meets each refusal as all other transports do', async () => {
    const { meet, send, accepted } = await start(way, 10_000);
    const known = Object.entries(situations).filter(([, situation]) => situation[way.server]);
    // Only a new connection logs in, so the wrong key comes before any other email.
    const [first, ...others] = known.toSorted(([a], [b]) => Number(b === 'a wrong key') - Number(a === 'a wrong key'));
    const results: Record<string, unknown> = {};
    for (const [name, situation] of [first!, ...others]) results[name] = await meet(situation);
    expect(results).toEqual(Object.fromEntries(known.map(([name, situation]) => [name, expectationOf(situation)])));

    const acceptedBefore = accepted();
    await send(letter({ to: 'ada@example.com' }));
    expect(await mail.ended()).toMatchObject([{ status: 'succeeded', attempts: 1 }]);
    expect(accepted()).toBe(acceptedBefore + 1);
    expect(await mail.everythingKept()).not.toContain('CANARY');
  });
});

it.each(timedOutWays)('%s retries after a timeout, and is degraded meanwhile', async (_, way) => {
  shortenReplyTimeout(1_800);
  const { meet } = await start(way, 300);
  expect(await meet(timeout)).toEqual(expectationOf(timeout));
});
