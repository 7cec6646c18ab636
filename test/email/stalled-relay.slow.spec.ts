import { setTimeout as sleep } from 'node:timers/promises';
import type { MailerOptions } from '@nestjs-modules/mailer';
import { DeliveryDrainer } from 'nest-deliveries';
import { nodemailerTransport } from 'nest-deliveries/email';
import { createTransport } from 'nodemailer';
import { Doctor } from '../../libs/operations/src';
import { commandsOn } from '../support/operators/commands-on';
import { gate, until } from '../support/until';
import { controlSendTimeout } from '../support/waits';
import { readers, statuses, useMail } from './support/harness';
import { heldTransport, type MailerAppOptions, startMailerApp } from './support/mailer-app';
import { startRelay, smtp } from '../support/servers/relay';

const mail = useMail();
const brief = { sendTimeout: 500, lease: 5_500 };
const start = async (mailer: MailerOptions, { email, ...queue }: MailerAppOptions = {}) =>
  mail.keep(await startMailerApp(mail.database.url, mailer, { ...brief, ...queue, email: { timeout: 100, ...email } }));

async function stalledRelay() {
  const { passed, open } = gate();
  const relay = mail.keep(await startRelay({ onMessage: () => passed.then(() => undefined) }, { closeTimeout: 100 }));
  return { relay, recover: open, copies: () => [...relay.mailboxes.values()].map(({ length }) => length) };
}

it.each([
  ['a pool stalls for longer than the lease', { pool: true, maxConnections: 2 }, {}, 7_000],
  ['a stall outlasts the mailer’s own time limit', {}, { sendTimeout: 200 }, 2_000],
])('two applications send each email once when %s', async (_what, transport, settings, stall) => {
  const { relay, recover, copies } = await stalledRelay();
  const mailer = { transport: smtp(relay, transport), ...settings };
  const [{ send, ended }] = [await start(mailer), await start(mailer)];
  await send(...readers(5));
  await sleep(stall);
  recover();
  expect(statuses(await ended())).toEqual({ succeeded: 5 });
  expect(copies()).toEqual([1, 1, 1, 1, 1]);
});

it('nodemailerTransport sends once to a relay that confirms late', async () => {
  const { relay, recover, copies } = await stalledRelay();
  const transport = nodemailerTransport(createTransport(smtp(relay)));
  await (await mail.start(undefined, { ...brief, email: { transport } })).send('ada@example.com');
  await until('it has timed out', async () => (await mail.rows())[0]!.error === 'timeout');
  recover();
  expect(await mail.ended()).toMatchObject([{ status: 'succeeded' }]);
  expect(copies()).toEqual([1]);
});

it('a stalled transport holds a limited number of emails, is named, and does not stop another one', async () => {
  const { calls, transport } = heldTransport();
  const relay = mail.keep(await startRelay());
  const { app, send, health, ended } = await start(
    { transport: smtp(relay), transports: { news: transport } },
    { workers: 1, concurrency: 3, email: { connections: 3 } },
  );
  await send(...readers(6).map((to) => `news-${to}`));
  await until('it is reported', async () => calls.length >= 3 && (await health()).status === 'degraded');
  expect(JSON.stringify(await app.operations.situation())).toContain('transport \\"news\\" has not answered');
  await send('ada@example.com');
  await until('the other email has arrived', () => relay.mailboxes.size === 1);
  expect(calls).toHaveLength(3);
  for (let index = 0; index < 6; index += 1) (await until('the next is handed over', () => calls[index])).answer();
  expect([statuses(await ended()), calls.length, (await health()).status]).toEqual([{ succeeded: 7 }, 6, 'up']);
});

it('warns of unanswered emails in a process that does not hold them', async () => {
  const { calls, transport } = heldTransport();
  const { send, all, ended } = await start({ transport });
  await send(...readers(2));
  await all(({ error }) => error === 'no_answer');
  // With the default timeouts, it takes over a minute to get here.
  await mail.database.query(`UPDATE deliveries.deliveries SET waiting_since = now() - interval '70 s'`);
  const { app } = await start({ transport });
  const examine = async () => JSON.stringify(await app.module.get(Doctor).examine());
  const [situation, findings] = [await app.operations.situation(), await examine()];
  for (const { answer } of calls) answer();
  expect(situation).toMatchObject({ severity: 'warning', handler: 'letters', error: 'no_answer', waiting: 2 });
  expect(findings).toContain('has not answered for some emails of letters');
  await ended();
  expect(await examine()).not.toContain('has not answered');
});

it('fails an email that gets no answer, and still applies an answer that comes afterwards', async () => {
  const { calls, transport } = heldTransport();
  const { send, rows, ended, log } = await start({ transport }, { email: { answerTimeout: 500 } });
  await send(...readers(3));
  expect(await ended()).toMatchObject(Array(3).fill({ status: 'failed', error: 'no_answer' }));
  expect(log.join()).toContain('may still be sent');
  const [accepted, deferred, rejected] = readers(3).map((to) => calls.find((call) => call.to === to)!);
  accepted!.answer();
  rejected!.answer({ command: 'RCPT TO', responseCode: 550, response: '550 5.1.1 No such user' });
  deferred!.answer({ command: 'DATA', responseCode: 451 });
  (await until('one is retried', () => calls[3])).answer();
  await until('all are corrected', async () => (await rows()).every(({ error }) => error !== 'no_answer'));
  expect(await ended()).toMatchObject([{ status: 'succeeded' }, { status: 'succeeded' }, { error: '550' }]);
  expect(calls.slice(3)).toMatchObject([{ to: deferred!.to }]);
});

it('gets its connections back from emails that the mailer has lost', async () => {
  const { calls, transport } = heldTransport();
  const { app, send, ended } = await start(
    { transport },
    { sendTimeout: '5m', lease: '6m', email: { answerTimeout: 200, connections: 2 } },
  );
  for (const [index, reader] of readers(2).entries()) {
    const timeOut = controlSendTimeout();
    await send(reader);
    await until('the mailer has it', () => calls[index]);
    await timeOut();
  }
  for (const { id } of await ended()) await app.operations.retry(id, { actor: 'test' });
  await send('ada@example.com');
  (await until('one is tried', () => calls[2])).answer();
  await until('two are sent at once', () => calls[4]);
  for (const { answer } of calls.slice(3)) answer();
  expect(statuses(await ended())).toEqual({ succeeded: 3 });
});

it('does not hand over a held email again after an operator has cancelled and retried it', async () => {
  const { calls, transport } = heldTransport();
  const letter = jest.fn((to: string) => ({ to }));
  const { app, send, all, ended } = await start({ transport }, { letter });
  await send('ada@example.com');
  const [row] = await all(({ error }) => error && calls[0]);
  letter.mockClear();
  await app.operations.cancel(row!.id, { actor: 'test' });
  await app.operations.retry(row!.id, { actor: 'test' });
  await until('it is attempted again', () => letter.mock.calls.length);
  calls[0]!.answer();
  expect([statuses(await ended()), calls.length]).toEqual([{ succeeded: 1 }, 1]);
});

it('tells an operator that a cancelled email may still arrive, because nothing stops it', async () => {
  const { calls, transport } = heldTransport();
  const { send, rows } = await start({ transport }, { sendTimeout: '1m', lease: '2m', email: { timeout: '50s' } });
  await send('ada@example.com');
  const call = await until('it is handed over', () => calls[0]);
  const { stdout } = await commandsOn(mail)('cancel', (await rows())[0]!.id);
  call.answer();
  expect(stdout).toContain('It was being sent and may still arrive.');
});

it('shuts down while the mailer holds an email, and leaves it to be retried', async () => {
  const { calls, transport } = heldTransport();
  const { send, all, close } = await start({ transport }, { shutdownGrace: 100 });
  await send('ada@example.com');
  await all(({ error }) => error && calls[0]);
  await close();
  expect(await mail.database.query('SELECT status, claim_token FROM deliveries.deliveries')).toEqual([
    { status: 'pending', claim_token: null },
  ]);
});

it('a drain keeps its time limit while the mailer holds an email', async () => {
  const { calls, transport } = heldTransport();
  const { app, send, all, rows } = await start({ transport }, { workers: 0 });
  await send('ada@example.com');
  const timeLimit = new AbortController();
  const drained = app.module.get(DeliveryDrainer).drain({ for: '1h', signal: timeLimit.signal });
  await all(({ error }) => error && calls[0]).finally(() => timeLimit.abort());
  await drained;
  expect([await rows(), calls.length]).toMatchObject([[{ status: 'pending', error: 'timeout' }], 1]);
});
