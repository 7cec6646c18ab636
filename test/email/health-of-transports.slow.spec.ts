import { MailerModule } from '@nestjs-modules/mailer';
import { deliveryEvent, retry, succeeded } from 'nest-deliveries';
import { EmailHandler, EmailHealthIndicator, EmailModule, nodemailerTransport } from 'nest-deliveries/email';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import { createTransport } from 'nodemailer';
import { useApp } from '../support/fixture';
import { receiptTo } from './support/harness';
import { from, receipt, templates } from '../support/channels/email-kinds';
import { startRelay, smtp } from '../support/servers/relay';

const fixture = useApp({ database: 'shared', tearDown: () => jest.restoreAllMocks() });
const wanted = deliveryEvent<string>('wanted');
const letter = (to: string) => ({ to, subject: 'Hello', text: 'Hello.' });
const withKinds = { from, kinds: [receipt], templates };
let closedPort: number;

beforeAll(async () => {
  const relay = await startRelay();
  closedPort = relay.port;
  await relay.close();
});
afterEach(() => jest.restoreAllMocks());

async function start(imports: any[], compose: (to: string) => object = letter) {
  class Letters {
    @EmailHandler(wanted, { name: 'letters' })
    letter(to: string) {
      return compose(to);
    }
  }
  const retryLater = { first: '1h', max: '1h' } as const;
  const app = await fixture.start([Letters], { imports: [...imports, DeliveriesTestingModule], retry: retryLater });
  const tester = app.module.get(DeliveriesTester);
  await tester.reset();
  const health = async () => (await app.module.get(EmailHealthIndicator).check()).email;
  const send = async (to = 'ada@example.com') => {
    await app.recorder.emit(wanted(to));
    const [attempt] = await tester.drain();
    return { error: attempt!.error, ...(await health()) };
  };
  return { health, send };
}

const mailerAt = (relay: { port: number }) => [
  MailerModule.forRoot({ transport: smtp(relay), defaults: { from } }),
  EmailModule.forRoot(),
];
const callApi = (): Promise<any> => fetch(`http://127.0.0.1:${closedPort}`);

function letTimePass(ms: number): void {
  const now = performance.now.bind(performance);
  jest.spyOn(performance, 'now').mockImplementation(() => now() + ms);
}

it.each([
  ['MailerModule', () => start(mailerAt({ port: closedPort }))],
  [
    'plain nodemailer',
    () =>
      start([
        EmailModule.forRoot({ from, transport: nodemailerTransport(createTransport(smtp({ port: closedPort }))) }),
      ]),
  ],
  [
    "a provider's SDK",
    () => start([EmailModule.forRoot({ from, transport: nodemailerTransport({ sendMail: callApi }) })]),
  ],
  [
    'a transport that throws',
    () => start([EmailModule.forRoot({ ...withKinds, transport: { send: callApi } })], receiptTo),
  ],
])('is degraded after a refused connection of %s', async (_, startApp) => {
  const { health, send } = await startApp();
  expect(await health()).toMatchObject({ status: 'up' });

  expect(await send()).toEqual({ error: 'ECONNREFUSED', status: 'degraded', relay: 'cannot be used (ECONNREFUSED)' });
});

it('is degraded only by replies about the relay, and until its next other answer', async () => {
  let reply: string | undefined;
  const { send } = await start(mailerAt(fixture.keep(await startRelay({ onRecipient: () => reply }))));
  const expected = [
    ['421 Service not available', 'degraded'],
    ['550 5.1.1 User unknown', 'up'],
    ['451 4.3.0 Temporary lookup failure', 'degraded'],
    ['452 4.2.2 Mailbox full', 'up'],
    ['450 4.1.2 Domain not found', 'up'],
    ['451 4.3.2 Greylisted, try again later', 'up'],
    ['450 4.3.2 Service currently unavailable', 'degraded'],
    [undefined, 'up'],
    ['421 4.7.0 Too many concurrent connections, slow down', 'up'],
  ];

  const seen = [];
  for ([reply] of expected) seen.push([reply, (await send()).status]);
  expect(seen).toEqual(expected);
});

it('stays up while the relay defers one domain and accepts another, and is degraded if it defers both', async () => {
  let deferred = /@slow\./;
  const onRecipient = (to: string) => (deferred.test(to) ? '451 4.3.2 Try again later' : undefined);
  const { send } = await start(mailerAt(fixture.keep(await startRelay({ onRecipient }))));
  await send('ada@example.com');

  expect(await send('bob@slow.example')).toMatchObject({ error: '451', status: 'up' });
  expect(await send('eve@slow.example')).toMatchObject({ error: '451', status: 'up' });

  deferred = /@/;
  expect(await send('ada@example.com')).toMatchObject({ error: '451', status: 'degraded' });
  expect(await send('bob@slow.example')).toMatchObject({ error: '451', status: 'degraded' });
});

it('is degraded by a deferred message once the relay has accepted no other for a while', async () => {
  let reply: string | undefined;
  const { health, send } = await start(mailerAt(fixture.keep(await startRelay({ onMessage: () => reply }))));
  for (reply of [undefined, '451 4.3.0 Try again later']) await send();
  letTimePass(5_000);
  expect(await health()).toMatchObject({ status: 'degraded' });

  for (reply of [undefined, '451 4.3.0 Try again later']) await send();
  expect(await health()).toMatchObject({ status: 'up' });
  jest.restoreAllMocks();
  letTimePass(65_000);
  expect(await health()).toMatchObject({ status: 'degraded' });
});

it("is degraded by a provider's 503 for five minutes, and not by its 429", async () => {
  const outcomes = [retry(429), retry(503), succeeded(), retry(503)];
  const transport = { send: async () => ({ outcome: outcomes.shift()! }) };
  const { health, send } = await start([EmailModule.forRoot({ ...withKinds, transport })], receiptTo);
  for (const status of ['up', 'degraded', 'up', 'degraded']) expect(await send()).toMatchObject({ status });

  letTimePass(200_000);
  expect(await health()).toMatchObject({ status: 'degraded' });
  jest.restoreAllMocks();
  letTimePass(300_000);
  expect(await health()).toMatchObject({ status: 'up' });
});
