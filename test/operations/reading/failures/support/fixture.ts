import { type CanActivate, type ExecutionContext, type INestApplication, Module } from '@nestjs/common';
import { type DeliveryEvent, DeliveriesModule, DeliveryOperations } from 'nest-deliveries';
import { DeliveriesCommandModule } from 'nest-deliveries/commands';
import { WebhooksModule } from 'nest-deliveries/webhooks';
import { ServedPage } from '../../../../support/operators/served-page';
import { runCommand } from '../../../../support/operators/commands';
import { keyringOf, receive, startInboxApp } from '../../../../support/webhooks/inbox-app';
import { record, useApp } from '../../../../support/fixture';
import { until } from '../../../../support/until';
import { crm, CrmHandlers, PostChannel } from './crm';

class OperatorGuard implements CanActivate {
  canActivate(context: ExecutionContext): boolean {
    const request = context.switchToHttp().getRequest();
    request.user = { name: /operator=(\w+)/.exec(request.headers.cookie ?? '')?.[1] };
    return true;
  }
}

/**
 * An application whose handlers are retried in an hour, and whose channel `post` is not retried. Only Grace may see
 * payloads.
 */
export function useFailures() {
  const { database, keep } = useApp({ database: 'shared' });
  const fixture = {
    database,
    app: undefined as unknown as INestApplication,
    operations: undefined as unknown as DeliveryOperations,
    url: '',
    page: (path: string, operator = 'grace') =>
      ServedPage.open(`${fixture.url}/admin/deliveries/${path}`, `operator=${operator}`),
    command: (...args: string[]) => runCommand(args, database.url, Commands),
    ownCommand: (...args: string[]) => runCommand(args, database.url, OwnCommands),
    /**
     * Resolves when each delivery has been attempted.
     *
     * @returns their ids
     */
    record: async (...events: DeliveryEvent[]): Promise<string[]> => {
      await record(fixture.app, ...events);
      return fixture.attempted();
    },
    attempted: () =>
      until('each has been attempted', async () => {
        const rows = await database.query<{ id: string; done: boolean }>(
          `SELECT id, status <> 'pending' OR (claim_token IS NULL AND due_at > now()) AS done FROM deliveries.deliveries ORDER BY id`,
        );
        return rows.every(({ done }) => done) && rows.map(({ id }) => id);
      }),
  };

  /** Knows no channel, like `npx nest-deliveries`. */
  @Module({
    imports: [
      DeliveriesModule.forRootAsync({ useFactory: () => ({ connection: database.url }) }),
      DeliveriesCommandModule.forRoot(),
    ],
  })
  class Commands {}

  @Module({
    imports: [Commands, WebhooksModule.forRoot({ keyring: keyringOf('a'), receive })],
    providers: [CrmHandlers],
  })
  class OwnCommands {}

  beforeAll(async () => {
    fixture.app = await startInboxApp(database.url, [CrmHandlers, PostChannel], {
      errorDetails: true,
      sendTimeout: '30s',
      lease: '40s',
      channels: { handlers: { retry: ['1h', '1h'] }, post: { maxAttempts: 1 } },
      admin: {
        guards: [OperatorGuard],
        isOperator: () => true,
        canSeePayload: ({ user }: any) => user.name === 'grace',
      },
    });
    keep(fixture.app);
    fixture.operations = fixture.app.get(DeliveryOperations);
    fixture.url = await fixture.app.getUrl();
  });
  afterEach(async () => {
    crm.isRepaired = false;
    for (const table of ['deliveries', 'delivery_operations', 'delivery_lanes', 'delivery_receivers']) {
      await database.query(`DELETE FROM deliveries.${table}`);
    }
  });
  return fixture;
}

export const times = <T>(count: number, value: T): T[] => Array.from({ length: count }, () => value);
