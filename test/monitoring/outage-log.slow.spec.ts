import { Logger } from '@nestjs/common';
import { MailerModule } from '@nestjs-modules/mailer';
import { deliveryEvent, type Outcome, retry, succeeded } from 'nest-deliveries';
import { EmailHandler, EmailModule, EmailQueue } from 'nest-deliveries/email';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import { runCommand } from '../support/operators/commands';
import { from, keys, queueImports, refusal, reset } from '../support/channels/email-queue';
import { startRelay, smtp } from '../support/servers/relay';
import { handlerOf } from '../support/handlers/handlers';
import { enqueue } from '../support/channels/enqueue';
import { scriptedChannel } from '../support/channels/scripted-channel';
import { useApp } from '../support/fixture';
import { until } from '../support/until';

const fixture = useApp({ database: 'shared' });
const { database } = fixture;
const wanted = deliveryEvent<null>('wanted');
const realNow = performance.now.bind(performance);
let skippedMs = 0;

afterEach(() => jest.restoreAllMocks());

/** Starts an application that sends only in `drain`, and whose clock jumps by `skippedMs`. */
async function start(providers: unknown[], imports: any[] = []) {
  skippedMs = 0;
  jest.spyOn(performance, 'now').mockImplementation(() => realNow() + skippedMs);
  const app = await fixture.start(providers, { imports: [...imports, DeliveriesTestingModule], retry: ['1h'] });
  const tester = app.module.get(DeliveriesTester);
  await tester.reset();
  const warnings: string[] = [];
  const notices: string[] = [];
  const warn = (entry: unknown) => void warnings.push(String(entry));
  Logger.overrideLogger({ warn, error: warn, log: (entry) => typeof entry === 'string' && notices.push(entry) });
  const send = async (
    count: number,
    add: () => Promise<unknown> = () => app.module.get(EmailQueue).sendMail(reset),
  ) => {
    for (let added = 0; added < count; added++) await add();
    expect(await tester.drain()).toHaveLength(count);
  };
  return { app, send, warnings, notices };
}

/** Runs `doctor` as if the failures had begun 15 minutes ago. */
async function doctorLater(): Promise<{ code: number | null; summary: string | undefined }> {
  const sql = `UPDATE deliveries.delivery_receivers SET failing_since = now() - interval '15 min'
                WHERE failures >= 3 RETURNING 1`;
  await until('the failures are stored', async () => (await database.query(sql)).length > 0);
  // The command would replace the test's logger.
  jest.spyOn(Logger, 'overrideLogger').mockImplementation(() => undefined);
  const { code, stdout } = await runCommand(['doctor'], database.url);
  return { code, summary: stdout.split('\n').at(-2) };
}
const doctorNames = (error: string) => ({
  code: 0,
  summary: expect.stringMatching(`^Deliveries need attention: .*${error}`),
});

const mailerWith = (transport: object) => [
  MailerModule.forRoot({ transport, defaults: { from } }),
  EmailModule.forRoot({ encryptionKeys: keys('a') }),
];

async function mailerAtClosedPort() {
  const relay = await startRelay();
  await relay.close();
  return mailerWith(smtp(relay));
}

it("warns once of a relay's closed port, however many emails wait, and doctor's summary names it", async () => {
  const { send, warnings } = await start([], await mailerAtClosedPort());
  const warning = expect.stringMatching(/^The email provider is unavailable: connection failed \(ECONNREFUSED\)/);

  await send(1);
  expect(warnings).toEqual([warning]);
  skippedMs += 900_000;
  await send(30);
  expect(warnings).toEqual([warning]);
  expect(await doctorLater()).toEqual(doctorNames('ECONNREFUSED'));
});

it("names the closed port in doctor's summary if only one email handler meets it", async () => {
  class Letters {
    @EmailHandler(wanted, { name: 'letters' })
    letter() {
      return reset;
    }
  }
  const { app, send } = await start([Letters], await mailerAtClosedPort());
  await send(3, () => app.recorder.emit(wanted(null)));
  expect(await doctorLater()).toEqual(doctorNames('ECONNREFUSED'));
});

it.each([
  ['503', { statusCode: 503 }],
  ['ENOTFOUND', { code: 'ENOTFOUND' }],
  ['421', refusal(421)],
])('logs when an outage with %s begins and ends, and at most once a minute if it flaps', async (code, fields) => {
  let isDown = true;
  const answer = (_mail: unknown, done: (error: unknown, receipt: object) => void) =>
    done(isDown ? Object.assign(new Error('MARKER'), fields) : null, {});
  const { send, warnings, notices } = await start([], mailerWith({ name: 'api', version: '1', send: answer }));

  await send(10);
  expect([warnings, notices]).toEqual([[expect.stringContaining(code)], []]);
  for (isDown of [false, true, false, true]) await send(1);
  expect(warnings).toHaveLength(1);
  expect(notices).toEqual([expect.stringMatching(/^The email provider accepts emails again, after \d/)]);

  skippedMs += 60_000;
  await send(1);
  expect(warnings).toHaveLength(2);
  expect(warnings.join()).not.toMatch(/MARKER|ada@/);
});

it('logs no outage for a full mailbox', async () => {
  const imports = queueImports(() => Promise.reject(refusal(452)));
  const { send, warnings } = await start([], imports);
  await send(3);
  skippedMs += 60_000;
  await send(1);
  expect(warnings).toEqual([]);
});

it.each(['Handler "crm"', 'Channel "fax"'])('%s gets a warning after three retries and a minute', async (subject) => {
  let outcome: Outcome = retry(503);
  const fax = scriptedChannel({ name: 'fax', maxAge: '1d' });
  fax.on('call', () => outcome);
  const { app, send, warnings, notices } = await start([fax.type, handlerOf(wanted, { name: 'crm' }, () => outcome)]);
  const add = () =>
    subject.includes('crm') ? app.recorder.emit(wanted(null)) : enqueue(app, fax, [{ script: 'call' }]);

  await send(3, add);
  expect(warnings).toEqual([]);
  skippedMs += 60_000;
  await send(5, add);
  expect(warnings).toEqual([expect.stringMatching(`^${subject} keeps failing: 503\\.`)]);
  expect(await doctorLater()).toEqual(doctorNames('503'));

  notices.length = 0;
  outcome = succeeded();
  await send(2, add);
  // The line promises nothing about waiting retries, which keep their times in a drain.
  expect(notices).toEqual([expect.stringMatching(`^${subject} succeeds again, after 1 min[^.]*\\.$`)]);

  outcome = retry(503);
  await send(1, add);
  skippedMs += 60_000;
  await send(1, add);
  expect(warnings).toHaveLength(1);
  await send(1, add);
  expect(warnings).toHaveLength(2);
});
