import { setTimeout as sleep } from 'node:timers/promises';
import { DeliveryChannel, type Delivery } from 'nest-deliveries';
import { EmailChannel, emailChannel, EmailModule, type EmailOptions } from 'nest-deliveries/email';
import { from } from '../support/channels/email-kinds';
import type { TestOptions } from '../support/deliveries-app';
import { useApp } from '../support/fixture';
import { startRelay } from '../support/servers/relay';
import { gate, until } from '../support/until';
import { readers, statuses } from './support/harness';

const fixture = useApp();

function channelNamed(name: string) {
  @DeliveryChannel({ ...emailChannel, name })
  class Letters extends EmailChannel<string> {
    deliveries = () => [];
    message = ({ payload }: Delivery<string>) => ({ to: payload, subject: name, text: 'Hello.' });
  }
  return Letters;
}

const channels = { links: channelNamed('email'), announcements: channelNamed('announcement') };

/** Starts a relay that allows three connections, and an application with both channels. */
async function start(confirm: (to: string) => Promise<void>, email: Partial<EmailOptions>, options?: TestOptions) {
  const arrived: string[] = [];
  const onMessage = async ([to]: string[]) => {
    arrived.push(to!);
    await confirm(to!);
    return undefined;
  };
  const relay = fixture.keep(await startRelay({ onMessage }, { maxClients: 3, closeTimeout: 100 }));
  const module = EmailModule.forRoot({ url: `smtp://127.0.0.1:${relay.port}`, from, connections: 3, ...email });
  const { recorder } = await fixture.start(Object.values(channels), {
    sendTimeout: '10s',
    lease: '15s',
    ...options,
    imports: [module],
  });
  const send = (channel: keyof typeof channels, addresses: string[]) => {
    const drafts = addresses.map((payload) => ({ destination: 'a reader', payload }));
    return recorder.transaction((tx) => recorder.enqueue(tx, channels[channel], drafts));
  };
  return { relay, arrived, send };
}

it('sends one copy to a relay that confirms later than six times the option timeout', async () => {
  const { arrived, send } = await start(
    () => sleep(1_500),
    { timeout: 100 },
    { channels: { email: { maxAttempts: 2 } } },
  );
  await send('links', readers(2));
  expect(statuses(await fixture.ended())).toEqual({ succeeded: 2 });
  expect(arrived.toSorted()).toEqual(readers(2));
});

it('opens no more connections for all channels together than the option allows', async () => {
  const { arrived, send } = await start(() => sleep(50), { channels: ['email', 'announcement'] });
  await Promise.all([send('links', readers(12)), send('announcements', readers(12))]);
  expect(await fixture.ended()).toMatchObject(Array(24).fill({ status: 'succeeded', attempts: 1 }));
  expect(arrived).toHaveLength(24);
});

it.each<[string, Partial<EmailOptions>, string]>([
  ['within their attempts', { channels: ['email', 'announcement'] }, 'pending'],
  [
    'for longer than answerTimeout, in a channel that the module has not been told of',
    { answerTimeout: 100 },
    'failed',
  ],
])('sends recovery links while announcements stall %s', async (_what, email, status) => {
  const stall = gate();
  const confirm = async (to: string) => (to.startsWith('reader') ? stall.passed : undefined);
  const options = status === 'failed' ? { channels: { announcement: { sendTimeout: 500 } } } : {};
  const { relay, arrived, send } = await start(confirm, email, options);
  try {
    await send('announcements', readers(6));
    await until('two announcements stall', async () => arrived.length >= 2 && statuses(await fixture.rows())[status]);
    for (const to of ['ada@example.com', 'bob@example.com']) {
      await send('links', [to]);
      await until('the link has arrived', () => relay.mailboxes.has(to));
    }
    expect(arrived.filter((to) => to.startsWith('reader'))).toHaveLength(2);
  } finally {
    stall.open();
  }
  await fixture.reach(8, 'succeeded');
  expect(arrived).toHaveLength(8);
});
