import { ConfigModule, ConfigService } from '@nestjs/config';
import { DeliveriesModule, DeliveryHandler, type DeliveryWorkers, scheduled } from 'nest-deliveries';

export const [configuredByName] = [
  DeliveriesModule.forRootAsync({
    imports: [ConfigModule],
    inject: [ConfigService],
    useFactory: (config: ConfigService) => ({
      handlers: { byName: { invoice: { concurrency: config.get('INVOICE_CONCURRENCY') } } },
    }),
  }),
];

DeliveriesModule.forRootAsync({
  imports: [ConfigModule],
  inject: [ConfigService],
  useFactory: (config: ConfigService) => ({
    handlers: { byName: { 'daily-report': { schedule: { cron: config.get('REPORT_CRON') } } } },
  }),
});

export function raise(workers: DeliveryWorkers): void {
  workers.setConcurrency('invoice', 4);
}

// The API runs every handler but video.
DeliveriesModule.forRoot({ handlers: { byName: { video: { concurrency: 0 } } } });
// This worker runs only video, two at a time.
DeliveriesModule.forRoot({ handlers: { byName: { '*': { concurrency: 0 }, video: { concurrency: 2 } } } });

const isProduction = process.env.NODE_ENV === 'production';

DeliveriesModule.forRoot({ handlers: { schedules: isProduction } });

export class Reminders {
  @DeliveryHandler(scheduled('0 9 * * *', { timeZone: 'UTC', disabled: !isProduction }), { name: 'payment-reminders' })
  remind(): void {}
}
