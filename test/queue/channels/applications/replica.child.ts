// A process of a shop, on today's code or a release's. It tells its parent what it runs, and records when asked to.
import { join } from 'node:path';
import { Injectable, Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { TypeOrmModule } from '@nestjs/typeorm';
import {
  DeliveriesModule,
  type DeliveriesOptions,
  DeliveryDrainer,
  deliveryEvent,
  DeliveryHandler,
  DeliveryRecorder,
} from 'nest-deliveries';
import { EmailModule, EmailQueue, nodemailerTransport } from 'nest-deliveries/email';
import { createTransport } from 'nodemailer';

export interface ReplicaTask {
  readonly url: string;
  readonly relayUrl: string;
  readonly entry: string;
  readonly ownSchema: string;
  readonly sender: string;
  readonly options?: Pick<DeliveriesOptions, 'migrate' | 'paused' | 'run' | 'workers'>;
  /** Makes it a job that does this and exits at once. One that emits has no handlers. */
  readonly job?: 'drain' | 'emit';
}

const { url, relayUrl, entry, ownSchema, sender, options, job } = JSON.parse(process.argv[2]!) as ReplicaTask;
process.argv[1] = join(__dirname, `../../../../dist/${entry}.js`);
const orderPaid = deliveryEvent<object>('order_paid');

@Injectable()
class Crm {
  @DeliveryHandler(orderPaid, { name: 'crm' })
  update() {
    process.send!('ran');
  }
}

const emails = EmailModule.forRoot({
  transport: nodemailerTransport(createTransport(relayUrl)),
  from: sender,
  encryptionKeys: `a:${Buffer.alloc(32, 1).toString('base64')}`,
});

@Module({
  imports: [
    TypeOrmModule.forRoot({ type: 'postgres', url, schema: ownSchema }),
    DeliveriesModule.forRoot(options),
    ...(job === 'emit' ? [] : [emails]),
  ],
  providers: job === 'emit' ? [] : [Crm],
})
class ShopModule {}

async function main(): Promise<void> {
  const app = await NestFactory.createApplicationContext(ShopModule, { logger: ['warn', 'error'] });
  if (job) {
    await (job === 'emit' ? app.get(DeliveryRecorder).emit(orderPaid({})) : app.get(DeliveryDrainer).drain());
    process.exit();
  }
  app.enableShutdownHooks();
  process.on('message', () => {
    void app.get(DeliveryRecorder).emit(orderPaid({}));
    void app.get(EmailQueue).sendMail({ to: 'ada@example.com', subject: 'Paid', text: 'Thanks' });
  });
  process.send!('started');
}

void main();
