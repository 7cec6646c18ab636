import { MailerModule } from '@nestjs-modules/mailer';
import { scheduled } from 'nest-deliveries';
import { EmailHandler, EmailModule } from 'nest-deliveries/email';
import { received } from 'nest-deliveries/webhooks';
import { useApp } from '../../support/fixture';
import { handlerOf } from '../../support/handlers/handlers';
import { batchHandler, pageViewed } from './support';

const fixture = useApp({ database: 'shared' });

it.each([1, 0, 1_001, 2.5, 'many'])('batchSize: %p is refused at the start', async (batchSize) => {
  const { provider } = batchHandler({ batchSize: batchSize as number });
  await expect(fixture.start([provider])).rejects.toThrow(/batchSize must be a whole number from 2 to 1000/);
});

it.each([
  ['orderingKey', pageViewed, { orderingKey: () => 'a' }],
  ['latestOnly', pageViewed, { latestOnly: () => 'a' }],
  ['scheduled', scheduled('@daily'), {}],
  ['received', received('stripe'), {}],
])('batchSize with %s is refused at the start, and the error names both', async (other, event, options) => {
  const provider = handlerOf(event as never, { name: 'analytics', batchSize: 2, ...options } as never);
  await expect(fixture.start([provider])).rejects.toThrow(new RegExp(`^Handler "analytics".* batchSize.* ${other}`));
});

it.each([
  [{ batchRetries: true }, /batchRetries is only for a @DeliveryHandler with batchSize/],
  [{ batchSize: 2, batchRetries: 3 }, /batchRetries must be true or false/],
])('%j is refused at the start', async (options, message) => {
  const provider = handlerOf(pageViewed, { name: 'analytics', ...options });
  await expect(fixture.start([provider])).rejects.toThrow(message);
});

it.each([
  [{ perSecond: 1 }, {}],
  [{ transactional: true }, {}],
  [{ batchRetries: undefined }, { workers: 0 }],
  [{}, { handlers: { byName: { analytics: { concurrency: 0 } } } }],
])('batchSize without batchRetries is refused with %j and the options %j', async (options, moduleOptions) => {
  const provider = handlerOf(pageViewed, { name: 'analytics', batchSize: 200, ...options } as never);
  await expect(fixture.start([provider], moduleOptions).then(() => 'started')).rejects.toThrow(
    /^Handler "analytics" .*batchSize needs batchRetries.*batchRetries: true.*batchRetries: false.*200 calls/,
  );
});

it('an email handler refuses batchSize at the start', async () => {
  class Receipts {
    @EmailHandler(pageViewed, { name: 'receipt', batchSize: 2 } as never)
    write() {
      return null;
    }
  }
  const imports = [MailerModule.forRoot({ transport: { jsonTransport: true } }), EmailModule.forRoot()];
  await expect(fixture.start([Receipts], { imports })).rejects.toThrow(/batchSize is only for a @DeliveryHandler/);
});

it('the concurrency of a handler with batchSize is 1 by default, and can be set in the decorator or by name', async () => {
  const providers = [{ name: 'by-default' }, { name: 'by-decorator', concurrency: 3 }, { name: 'by-name' }].map(
    (options) => batchHandler({ batchSize: 1_000, ...options }).provider,
  );
  const { operations } = await fixture.start(providers, { handlers: { byName: { 'by-name': { concurrency: 4 } } } });
  const handlers = await operations.handlers();
  expect(Object.fromEntries(handlers.map(({ name, settings }) => [name, settings]))).toMatchObject({
    'by-default': { batchSize: 1_000, concurrency: 1 },
    'by-decorator': { batchSize: 1_000, concurrency: 3 },
    'by-name': { batchSize: 1_000, concurrency: 4 },
  });
});
