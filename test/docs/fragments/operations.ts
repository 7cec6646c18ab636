import { ConfigModule, ConfigService } from '@nestjs/config';
import {
  type ChannelPauses,
  DeliveriesModule,
  deliveryEvent,
  type DeliveryOperations,
  type Operation,
  retry,
  type Outcome,
} from 'nest-deliveries';
import type { DataSource } from 'typeorm';
import { Customer } from '../guides/entities';
import { NewsletterChannel } from '../guides/newsletter.channel';
import { OperatorsGuard } from '../quick-start/operators.guard';

export const configuredModules = () => [
  DeliveriesModule.forRootAsync({
    imports: [ConfigModule],
    inject: [ConfigService],
    useFactory: (config: ConfigService) => ({
      connection: config.getOrThrow<string>('DATABASE_URL'),
      concurrency: config.get('DELIVERIES_CONCURRENCY'),
    }),
    admin: { guards: [OperatorsGuard], isOperator: ({ user }) => user.role === 'admin' },
  }),
];

export function withDashboard() {
  return [
    // In the imports of a module
    DeliveriesModule.forRoot({ admin: { guards: [OperatorsGuard], isOperator: ({ user }) => user.role === 'admin' } }),
  ];
}

export async function erase(dataSource: DataSource, operations: DeliveryOperations, customerId: string): Promise<void> {
  await dataSource.transaction(async (tx) => {
    await tx.delete(Customer, customerId);
    for (const channel of ['handlers', 'email.handlers', NewsletterChannel]) {
      await operations.purge(tx, channel, { recipient: { customerId } });
    }
  });
}

export async function retryRejected(operations: DeliveryOperations): Promise<[number, Operation]> {
  const conditions = { channel: 'warehouse', error: '401', newerThan: '1d' } as const;
  const { count, asOf } = await operations.preview('retry', conditions);
  const operation = await operations.begin('retry', conditions, { actor: 'ada', asOf, over: '10m' });
  return [count, operation];
}

interface Transfer {
  readonly personId: number;
  readonly paymentId: number;
}

export const transferAsked = deliveryEvent<Transfer>('transfer_asked', {
  subject: ({ personId, paymentId }) => [`person:${personId}`, `payment:${paymentId}`],
});

export async function cancelPayment(operations: DeliveryOperations, actor: string): Promise<number> {
  const { count } = await operations.count({ subject: 'payment:3', status: 'pending' });
  await operations.begin('cancel', { subject: 'payment:3', status: 'pending' }, { actor });
  return count;
}

export class PausingChannel {
  constructor(private readonly pauses: ChannelPauses) {}

  async outcomeOf(response: { status: number }): Promise<Outcome | undefined> {
    if (response.status === 401) {
      await this.pauses.pause('warehouse', 'key_rejected', '5m');
      return retry(401);
    }
    return undefined;
  }
}
