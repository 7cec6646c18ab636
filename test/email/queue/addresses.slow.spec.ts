import { nodemailerTransport } from 'nest-deliveries/email';
import { createTransport } from 'nodemailer';
import { startRelay } from '../../support/servers/relay';
import { ada, reset, useQueue } from '../../support/channels/email-queue';

const fixture = useQueue();
const bob = 'bob@example.com';

async function start(allowAddressLists?: true) {
  const relay = fixture.keep(await startRelay());
  const transport = nodemailerTransport(createTransport(`smtp://127.0.0.1:${relay.port}`));
  return { ...(await fixture.start({ email: { transport, allowAddressLists } })), relay };
}

it('sends an email without a malformed replyTo or further recipient, and warns without the address', async () => {
  const { emails, relay, log } = await start();
  const typo = 'CANARY@example,com';
  const typos = [
    { replyTo: typo },
    { replyTo: { name: 'Visitor', address: typo } },
    { replyTo: 'CANARY@example.com, eve@example.com' },
    { cc: typo },
    { to: [ada, typo, bob] },
    { bcc: [typo, 'CANARY', bob] },
    { to: undefined, bcc: [typo, ada] },
  ];
  for (const mail of typos) await emails.sendMail({ ...reset, text: 'Hello.', ...mail });

  expect(await fixture.ended()).toMatchObject(typos.map(() => ({ status: 'succeeded' })));
  expect([...relay.mailboxes].map(([to, copies]) => `${to} ${copies.length}`).toSorted()).toEqual([
    `${ada} 7`,
    `${bob} 2`,
  ]);
  expect(log.filter((line) => line.includes('The email is sent without that address'))).toHaveLength(typos.length);
  expect([...log, ...relay.received(ada)].join()).not.toMatch(/CANARY|Reply-To/);
});

it('fails an email whose first recipient is malformed', async () => {
  const { emails, relay } = await start();
  for (const to of ['ada@example,com', ['ada@example,com', bob]]) await emails.sendMail({ ...reset, to, cc: bob });
  expect(await fixture.ended()).toMatchObject([{ error: 'invalid_email' }, { error: 'invalid_email' }]);
  expect(relay.mailboxes.size).toBe(0);
});

it('fails an email whose envelope has a list in one string, so that typed text adds no recipient', async () => {
  const { emails, relay } = await start();
  const typed = `${ada}, eve@example.com`;
  const envelopes = [
    { to: typed },
    { to: [typed] },
    { to: bob, cc: typed },
    { to: bob, bcc: `${ada}; eve@example.com` },
  ];
  for (const envelope of envelopes) await emails.sendMail({ ...reset, envelope: { from: bob, ...envelope } });
  expect(await fixture.ended()).toMatchObject(envelopes.map(() => ({ error: 'invalid_email' })));
  expect(relay.mailboxes.size).toBe(0);
});

it('warns of a list in one string at the call, and sends it once an operator has allowed lists', async () => {
  const strict = await start();
  const lists = [{ to: `${ada}, Bob <${bob}>` }, { bcc: `${bob}; typo@, cleo@example.com` }];
  for (const mail of lists) await strict.emails.sendMail({ ...reset, ...mail });
  await strict.emails.sendMail({ ...reset, to: `${ada} <${ada}>`, subject: 'One address' });
  await fixture.reach(2, 'failed');
  await fixture.ended();
  expect(strict.log.filter((line) => line.startsWith('sendMail at'))).toEqual([
    expect.stringMatching(/addresses\.slow\.spec\.ts:\d+.* has several addresses in one string.*allowAddressLists/),
  ]);
  await strict.close();

  const { operations, emails, relay, log } = await start(true);
  for (const { id } of await fixture.rows(`status = 'failed'`)) await operations.retry(id, { actor: 'test' });
  await emails.sendMail({ ...reset, to: `${ada}, ${bob}\r\nX-Added: 1` });
  await fixture.reach(4);
  expect([ada, 'cleo@example.com'].map((to) => relay.received(to).length)).toEqual([3, 1]);
  expect(relay.received(ada).join()).toContain(`To: ${ada}, Bob <${bob}>`);
  expect(relay.received(ada).join()).not.toMatch(/^X-Added/m);
  expect(log.join()).not.toContain('sendMail at');
});

it('recognizes a list whose domains have no dot', async () => {
  const strict = await start();
  for (const mail of [{ to: 'ada@intranet, bob@intranet' }, { cc: 'cleo@intranet (Cleo); dan@intranet' }]) {
    await strict.emails.sendMail({ ...reset, ...mail });
  }
  await strict.emails.sendMail({ ...reset, to: 'eve@intranet (or Eve, eve@home)' });
  await fixture.ended();
  expect(await fixture.rows(`status = 'failed'`)).toHaveLength(2);
  expect(strict.log.filter((line) => line.startsWith('sendMail at'))).toHaveLength(1);
  await strict.close();

  const { operations, relay } = await start(true);
  for (const { id } of await fixture.rows(`status = 'failed'`)) await operations.retry(id, { actor: 'test' });
  await fixture.reach(3);
  expect(['ada', 'bob', 'cleo', 'dan'].map((name) => relay.received(`${name}@intranet`).length)).toEqual([1, 1, 1, 1]);
});
