import { DeliveryChannel, type Delivery, deliveryEvent, DeliveryOperations, DeliveryRecorder } from 'nest-deliveries';
import { EmailChannel, emailChannel, EmailModule, EmailQueue, emailSent, queuedEmail } from 'nest-deliveries/email';
import { from } from '../support/channels/email-kinds';
import { keys } from '../support/channels/email-queue';
import { compileDeliveriesApp } from '../support/deliveries-app';
import { useApp } from '../support/fixture';
import { handlerOf } from '../support/handlers/handlers';
import { ServedPage } from '../support/operators/served-page';
import { startRelay } from '../support/servers/relay';
import { until } from '../support/until';

type MailerOptions = Record<string, unknown>;

const fixture = useApp({ database: 'shared' });
const [ada, bob] = ['ada@example.com', 'bob@example.com'];
const invoiced = deliveryEvent<MailerOptions>('invoiced');
const reactions: object[] = [];
const deferredOnce = new Set<string>();

@DeliveryChannel({ ...emailChannel, name: 'invoices' })
class Invoices extends EmailChannel<MailerOptions> {
  deliveries = ({ type, payload }: any) => (type === 'invoiced' ? [{ destination: 'a customer', payload }] : []);
  message = ({ payload }: Delivery<MailerOptions>) => payload;
}

/** The relay refuses `gone@…`, always defers `full@…`, and defers `slow@…` once. */
function onRecipient(to: string): string | undefined {
  if (to.startsWith('gone')) return '550 5.1.1 User unknown';
  const isDeferred = to.startsWith('full') || (to.startsWith('slow') && !deferredOnce.has(to));
  deferredOnce.add(to);
  return isDeferred ? '452 4.2.2 Mailbox full' : undefined;
}

const site = fixture.share(async () => {
  const relay = fixture.keep(await startRelay({ onRecipient }));
  const sent = handlerOf(
    emailSent(queuedEmail, 'email-queue'),
    { name: 'sent' },
    (event) => void reactions.push(event),
  );
  const module = await compileDeliveriesApp(fixture.database.url, [Invoices, sent], {
    channels: { 'email.handlers': { maxAttempts: 3 } },
    imports: [EmailModule.forRoot({ url: `smtp://127.0.0.1:${relay.port}`, from, encryptionKeys: keys('a') })],
    admin: {
      guards: [
        class Everybody {
          canActivate = () => true;
        },
      ],
      isOperator: () => true,
    },
  });
  const app = fixture.keep(module.createNestApplication({ logger: false }));
  await app.listen(0, '127.0.0.1');
  const root = `${await app.getUrl()}/admin/deliveries/`;
  return { app, relay, open: (path: string) => ServedPage.open(root + path) };
});

afterEach(async () => {
  reactions.length = 0;
  deferredOnce.clear();
  site().relay.mailboxes.clear();
  await fixture.database.truncate('deliveries.deliveries');
});

async function send(recipients: MailerOptions) {
  const { deliveries } = await site()
    .app.get(EmailQueue)
    .sendMail({ subject: 'Invoice', text: 'Hi.', ...recipients });
  await fixture.reach(2);
  return (await fixture.rows(`id = '${deliveries[0]!.id}'`))[0];
}

it.each<[string, MailerOptions, object]>([
  ['is refused', { to: ada, cc: 'gone@example.com' }, { lostCopies: 1 }],
  ['is refused twice', { to: [ada, 'gone@example.com'], bcc: 'gone@example.org' }, { lostCopies: 2 }],
  ['is deferred until the last attempt', { to: ada, cc: 'full@example.com' }, { deferredCopies: 1 }],
  ['has a malformed address', { to: ada, cc: 'bob@' }, { lostCopies: 1 }],
  [
    'is refused, and another arrives later',
    { to: ada, cc: ['gone@example.com', 'slow@example.com'] },
    { lostCopies: 1, deferredCopies: 1 },
  ],
  [
    'is refused before the first recipient is accepted',
    { to: 'slow@example.com', cc: [bob, 'gone@example.com'] },
    { lostCopies: 1 },
  ],
])('succeeds with copy_lost if a copy %s, and emailSent counts it', async (_what, recipients, counts) => {
  expect(await send(recipients)).toMatchObject({ status: 'succeeded', last_error: 'copy_lost' });
  expect(reactions).toMatchObject([counts]);
  expect([...site().relay.mailboxes.values()].filter(({ length }) => length > 1)).toEqual([]);
});

it.each<[string, MailerOptions]>([
  ['a deferred copy arrives', { to: ada, cc: 'slow@example.com' }],
  ['only the address for replies is malformed', { to: ada, cc: bob, replyTo: 'help@' }],
])('reports no lost copy if %s', async (_what, recipients) => {
  expect(await send(recipients)).toMatchObject({ status: 'succeeded', last_error: null });
  expect(reactions[0]).not.toHaveProperty('lostCopies');
});

it('names a lost copy on its page, in the first line and in the counts, and never calls the email skipped', async () => {
  const { app, open } = site();
  const queued = await send({ to: ada, cc: 'gone@example.com' });
  const { deliveries } = await app
    .get(DeliveryRecorder)
    .emit(invoiced({ to: bob, cc: 'gone@example.com', text: 'Hi.' }));
  await fixture.reach(3);

  for (const id of [queued.id, deliveries[0]!.id]) {
    const page = await open(`messages/${id}`);
    expect(page.headline).toBe('This email was sent, but a copy was lost');
    expect(page.text).not.toMatch(/skipped|not sent/i);
  }
  const overview = await until('the overview names both', async () => {
    const { text } = await open('');
    return text.includes('1 email of invoices lost a copy') && text;
  });
  expect(overview).toContain('1 email of email.handlers lost a copy');
  expect(overview).toMatch(/Lost a copy\s*1/);
  const operations = app.get(DeliveryOperations);
  expect(await operations.situation()).toMatchObject({ severity: 'note', error: 'copy_lost', withLostCopies: 1 });
});
