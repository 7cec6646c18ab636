import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { Injectable, Module } from '@nestjs/common';
import { deliveryEvent, DeliveryHandler, DeliveryRecorder, type PayloadOf, scheduled } from 'nest-deliveries';
import { EmailHandler } from 'nest-deliveries/email';
import { received } from 'nest-deliveries/webhooks';

const signedUp = deliveryEvent<{ address: string }>('signed_up');
const exportWanted = deliveryEvent<{ shop: string }>('export_wanted');

const report = (text: string): void => void process.stdout.write(`${text}\n`);

@Injectable()
class Jobs {
  constructor(private readonly recorder: DeliveryRecorder) {}

  async onModuleInit(): Promise<void> {
    await this.recorder.emit([
      signedUp({ address: 'ada@example.com' }),
      exportWanted({ shop: 'a' }),
      exportWanted({ shop: 'a' }),
    ]);
  }

  @EmailHandler(signedUp, { name: 'welcome' })
  welcome({ address }: PayloadOf<typeof signedUp>) {
    return { to: address, subject: 'Welcome', text: 'Hello.' };
  }

  @DeliveryHandler(scheduled('*/2 * * * * *', { timeZone: 'Europe/Berlin' }), { name: 'report' })
  tick(): void {}

  @DeliveryHandler(received<{ text: string }>('github'), { name: 'members' })
  member({ text }: { text: string }): void {
    report(`received ${text.length} characters`);
  }

  /** Runs into the shutdown. */
  @DeliveryHandler(exportWanted, { name: 'export', orderingKey: ({ shop }) => shop, sendTimeout: '5m' })
  async export(): Promise<void> {
    process.send?.('exporting');
    await once(process, 'SIGTERM');
    await sleep(100);
    report('exported');
  }

  onModuleDestroy(): void {
    report('destroyed');
  }

  async onApplicationShutdown(): Promise<void> {
    await this.recorder.emit(exportWanted({ shop: 'b' }));
  }
}

@Module({ providers: [Jobs] })
export class JobsModule {}
