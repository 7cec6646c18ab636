// Two environments or applications that share the tables already are no newcomers, so only a migration can refuse them.
import { currentVersion, migrationScript } from 'nest-deliveries/migrations';
import { runCommand } from '../support/operators/commands';
import { useNeighbours } from './support/neighbours';

const { databaseAt } = useNeighbours();
const crm = { channel: 'handlers', name: 'crm', destination: 'crm (order_paid)', runs: true };
const emails = { channel: 'email.handlers', name: 'email-queue', destination: 'email-queue (queued)', runs: true };
const shop = { application: 'shop', schema: 'public', sender: 'hello@shop.example', handlers: [crm, emails] };
const blog = { ...shop, application: 'blog', sender: 'hello@blog.example' };
const staging = { ...shop, schema: 'staging', handlers: [crm] };

/** Returns tables that lack the last step, with reports as a process stores them. */
async function reportedBy(...processes: object[]) {
  const database = await databaseAt(currentVersion - 1);
  for (const given of processes) {
    const defaults = { id: crypto.randomUUID(), host: 'a', pid: 1, libraryVersion: '2.0.0', isProduction: true };
    const times = { age: 0, livesFor: 180_000, recorded: {} };
    const report: any = { ...defaults, ...times, channels: ['handlers', 'email.handlers', 'webhooks'], ...given };
    report.handlers = report.handlers.map((handler: object) => ({ ...handler, subscribed: false, settings: {} }));
    await database.query('SELECT deliveries.report_process($1)', [report]);
    await database.query('SELECT deliveries.report_email_sender($1, $2)', [report.id, report.sender]);
  }
  return database;
}

it('the command and the script refuse two environments, until one has stopped', async () => {
  const database = await reportedBy(shop, { ...staging, channels: ['handlers'] });
  const refusal = /"shop" with the schema "public" and "shop" with the schema "staging" both run the handler "crm"/;
  expect(await runCommand(['migrate'], database.url)).toMatchObject({
    code: 1,
    stderr: expect.stringMatching(refusal),
  });
  await expect(database.query(migrationScript('deliveries'))).rejects.toThrow(refusal);

  await database.query(
    `UPDATE deliveries.delivery_processes SET live_until = now() WHERE application_schema = 'staging'`,
  );
  expect(await runCommand(['migrate'], database.url)).toMatchObject({ code: 0 });

  // Without a missing step, a conflict stops no deployment.
  await database.query(`UPDATE deliveries.delivery_processes SET live_until = now() + '3 min'`);
  expect(await runCommand(['migrate'], database.url)).toMatchObject({ code: 0 });
});

it.each([
  ['a shared channel', { ...staging, handlers: [] }, /both run the channel "webhooks"/],
  ['two senders', blog, /"blog" with the sender "hello@blog\.example" and "shop" with the sender/],
  ['the sender of a job that has ended', { ...blog, handlers: [], channels: [], stops: true }, /hello@blog\.example/],
  ['a sender that only records', { ...blog, handlers: [], channels: [] }, /hello@blog\.example/],
])('a migration refuses %s, unless it is told to ignore the processes', async (_, other, refusal) => {
  const database = await reportedBy(shop, other);
  await expect(database.query(migrationScript('deliveries'))).rejects.toThrow(refusal);
  expect(await runCommand(['migrate', '--ignore-old-processes'], database.url)).toMatchObject({ code: 0 });
});

it('a migration passes beside a laptop, a service with other work, and a deployment that changes the sender', async () => {
  const database = await reportedBy(
    { ...blog, schema: 'laptop', isProduction: false },
    { ...staging, schema: 'billing', channels: ['handlers'], handlers: [{ ...crm, runs: false }] },
    shop,
    { ...shop, application: 'worker' },
    { ...shop, sender: 'new@shop.example' },
  );
  expect(await runCommand(['migrate'], database.url)).toMatchObject({ code: 0 });
});
