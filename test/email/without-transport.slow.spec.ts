import { DeliveryChannel, DeliveryDrainer, type Delivery, deliveryEvent } from 'nest-deliveries';
import {
  EmailChannel,
  emailChannel,
  EmailHandler,
  EmailHealthIndicator,
  EmailModule,
  EmailQueue,
  nodemailerTransport,
} from 'nest-deliveries/email';
import type { DeliveriesApp, TestOptions } from '../support/deliveries-app';
import { record, useApp } from '../support/fixture';
import { readers, statuses } from './support/harness';

const fixture = useApp();
const encryptionKeys = `1:${Buffer.alloc(32).toString('base64')}`;
const signedUp = deliveryEvent<string>('signed_up');
const letterTo = (to: string) => ({ from: 'hello@shop.example', to, subject: 'Hello', text: 'Hello.' });

@DeliveryChannel(emailChannel)
class Links extends EmailChannel<string> {
  deliveries = ({ type, payload }: any) => (type === 'signed_up' ? [{ destination: 'a reader', payload }] : []);
  message = ({ payload }: Delivery<string>) => letterTo(payload);
}

class Welcome {
  @EmailHandler(signedUp, { name: 'welcome' })
  letter(to: string) {
    return letterTo(to);
  }
}

const startApi = (options?: TestOptions) =>
  fixture.start([Links, Welcome], { ...options, imports: [EmailModule.forRoot({ encryptionKeys })] });

/** The worker has no default sender, so only its transport shows that it sends. */
async function startWorker(options?: TestOptions) {
  const sendMail = jest.fn().mockResolvedValue({});
  const imports = [EmailModule.forRoot({ encryptionKeys, transport: nodemailerTransport({ sendMail }) })];
  return { ...(await fixture.start([Links, Welcome], { ...options, imports })), sendMail };
}

/** Causes three emails for each address: of a channel, of a handler, and a queued one. */
async function causeEmails(api: DeliveriesApp, count: number): Promise<void> {
  for (const to of readers(count)) {
    await record(api, signedUp(to));
    await api.module.get(EmailQueue).sendMail(letterTo(to));
  }
}

it.each(['before', 'after'])('leaves all emails to a worker that has started %s it', async (order) => {
  const earlyApi = order === 'after' ? await startApi() : undefined;
  const { sendMail } = await startWorker();
  const api = earlyApi ?? (await startApi());
  await causeEmails(api, 5);
  expect(await fixture.ended()).toMatchObject(Array(15).fill({ status: 'succeeded', attempts: 1 }));
  expect(sendMail).toHaveBeenCalledTimes(15);
  expect(await api.module.get(EmailHealthIndicator).check()).toMatchObject({ email: { status: 'up' } });
  expect(await api.operations.situation()).toMatchObject({ severity: 'ok', further: [] });
});

it('keeps emails due for a worker that only drains, and whose reports have expired', async () => {
  const worker = await startWorker({ workers: 0 });
  await fixture.database.query('DELETE FROM deliveries.delivery_processes');
  const api = await startApi();
  await causeEmails(api, 2);
  expect(await fixture.database.query('SELECT channels FROM deliveries.delivery_processes')).not.toContainEqual({
    channels: expect.arrayContaining(['email']),
  });
  await worker.module.get(DeliveryDrainer).drain();
  expect(statuses(await fixture.deliveries())).toEqual({ succeeded: 6 });
});

it('cancels nothing in its own drain', async () => {
  await (await startWorker()).close();
  const api = await startApi({ workers: 0 });
  await causeEmails(api, 1);
  await api.module.get(DeliveryDrainer).drain();
  expect(await fixture.deliveries()).toMatchObject(Array(3).fill({ status: 'pending', attempts: 0 }));
});

it('fails the emails at maxAge if the worker never returns, and touches no younger one', async () => {
  await (await startWorker()).close();
  const api = await startApi({ channels: { email: { maxAge: '2s' }, 'email.handlers': { maxAge: '2s' } } });
  await causeEmails(api, 2);
  expect(await fixture.ended()).toMatchObject(Array(6).fill({ status: 'failed', error: 'expired' }));
  expect(await fixture.rows(`due_at > created_at + interval '1 s'`)).toEqual([]);
});

it('cancels emails again once the transports have been forgotten', async () => {
  await (await startWorker()).close();
  await fixture.database.query('DELETE FROM deliveries.email_transports');
  await causeEmails(await startApi(), 1);
  expect(statuses(await fixture.ended())).toEqual({ cancelled: 3 });
});
