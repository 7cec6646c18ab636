import { MailerModule } from '@nestjs-modules/mailer';
import { deliveryEvent, DeliveryHandler } from 'nest-deliveries';
import { EmailHandler, EmailModule } from 'nest-deliveries/email';
import { DataSource } from 'typeorm';
import { erase } from '../docs/fragments/operations';
import { Customer } from '../docs/guides/entities';
import { NewsletterChannel } from '../docs/guides/newsletter.channel';
import { startDeliveriesApp } from '../support/deliveries-app';
import { useMail } from './support/harness';

const mail = useMail();
const signedUp = deliveryEvent<{ customerId: string; address: string }>('signed_up');

class Welcome {
  @EmailHandler(signedUp, { name: 'welcome', recipient: ({ customerId }) => ({ customerId }) })
  letter({ address }: { address: string }) {
    return { to: address, text: 'Welcome.' };
  }

  @DeliveryHandler(signedUp, { name: 'crm', recipient: ({ customerId }) => ({ customerId }) })
  sync() {}
}

it('the guide’s example erases a customer from handlers, emails and channels, and leaves others and shared events', async () => {
  const { url } = mail.database;
  const source = await new DataSource({ type: 'postgres', url, entities: [Customer], synchronize: true }).initialize();
  mail.keep(await Promise.resolve({ close: () => source.destroy() }));
  const imports = [MailerModule.forRoot({ transport: { jsonTransport: true } }), EmailModule.forRoot()];
  const { recorder, operations } = mail.keep(
    await startDeliveriesApp(url, [Welcome, NewsletterChannel], { imports, workers: 0 }),
  );
  const [gone, kept] = await source.getRepository(Customer).save([{ subscribed: true }, { subscribed: true }]);
  const payload = { issueId: '8' };
  await recorder.transaction(async (tx) => {
    await recorder.record(tx, signedUp({ customerId: gone!.id, address: 'gone@example.com' }));
    await recorder.record(tx, signedUp({ customerId: kept!.id, address: 'kept@example.com' }));
    await recorder.record(tx, { type: 'issue_published', payload });
  });
  await erase(source, operations, gone!.id);
  expect(await source.query('SELECT channel, recipient FROM deliveries.deliveries ORDER BY 1')).toEqual(
    ['email.handlers', 'handlers', 'newsletter'].map((channel) => ({ channel, recipient: { customerId: kept!.id } })),
  );
  expect(await mail.everythingKept()).not.toContain('gone@');
  expect(await source.query('SELECT FROM deliveries.events WHERE payload = $1', [payload])).toHaveLength(1);
});
