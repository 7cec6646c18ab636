// An application with recovery links and announcements in two channels. Without a port, it has no relay.
import { Test } from '@nestjs/testing';
import { DeliveriesModule, type Delivery, DeliveryChannel, DeliveryRecorder } from 'nest-deliveries';
import { EmailChannel, emailChannel, EmailModule } from 'nest-deliveries/email';
import type { Hosted } from '../../support/releases/host.child';

function channelNamed(name: string) {
  @DeliveryChannel({ ...emailChannel, name })
  class Letters extends EmailChannel<string> {
    deliveries = () => [];
    message = ({ payload }: Delivery<string>) => ({ to: payload, subject: name, text: 'Hello.' });
  }
  return Letters;
}

export async function start([, connection, port]: string[]) {
  const channels = { email: channelNamed('email'), announcement: channelNamed('announcement') };
  const options = { encryptionKeys: `1:${Buffer.alloc(32).toString('base64')}`, channels: Object.keys(channels) };
  const relay = { url: `smtp://127.0.0.1:${port}`, from: 'hello@shop.example', connections: 3 };
  const imports = [
    DeliveriesModule.forRoot({ connection, pollInterval: 50, migrate: false }),
    EmailModule.forRoot(port ? { ...options, ...relay } : options),
  ];
  const app = await (await Test.createTestingModule({ imports, providers: Object.values(channels) }).compile()).init();
  const recorder = app.get(DeliveryRecorder);

  async function answer([channel, ...addresses]: [keyof typeof channels, ...string[]]) {
    const drafts = addresses.map((payload) => ({ destination: 'a reader', payload }));
    await recorder.transaction((tx) => recorder.enqueue(tx, channels[channel], drafts));
  }

  return { answer, stop: () => app.close() } satisfies Hosted;
}
