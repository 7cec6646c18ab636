// An application that uses every kind of route of the package. It knows its neighbours only as `SetUp`s.
import {
  Body,
  type CanActivate,
  Controller,
  type ExecutionContext,
  Get,
  HttpCode,
  Inject,
  Injectable,
  Module,
  Post,
  Req,
  type Type,
  UnauthorizedException,
} from '@nestjs/common';
import { HealthCheck, HealthCheckService, TerminusModule } from '@nestjs/terminus';
import {
  DeliveriesHealthIndicator,
  DeliveriesModule,
  deliveryEvent,
  DeliveryHandler,
  DeliveryRecorder,
} from 'nest-deliveries';
import { WebhookPortalModule } from 'nest-deliveries/webhook-portal';
import {
  eventType,
  received,
  StandardSecret,
  VerifyWebhook,
  WebhookKeyring,
  Webhooks,
  WebhooksModule,
} from 'nest-deliveries/webhooks';
import { Public, type SetUp } from './set-ups';

interface Order {
  readonly orderId: string;
}

const orderPaid = deliveryEvent<Order>('order_paid');
const eventTypes = { 'order.paid': eventType<object>({ description: 'An order was paid.', example: {} }) };

/** Takes the user from the bearer token, unless a global guard has. The test's tokens need no check. */
@Injectable()
class SignedIn implements CanActivate {
  canActivate(context: ExecutionContext): boolean {
    const request = context.switchToHttp().getRequest();
    const claims = request.headers.authorization?.split('.')[1];
    if (!claims) throw new UnauthorizedException();
    request.user ??= { name: JSON.parse(Buffer.from(claims, 'base64url').toString()).sub };
    return true;
  }
}

const report = (text: string): Promise<unknown> => fetch(process.env.CRM_URL!, { method: 'POST', body: text });

@Injectable()
class Handlers {
  @DeliveryHandler(orderPaid, { name: 'crm' })
  async tellCrm({ orderId }: Order): Promise<void> {
    await report(`paid ${orderId}`);
  }

  @DeliveryHandler(orderPaid, { name: 'review', delay: '1d' })
  askForReview(): void {}

  @DeliveryHandler(received<Order>('billing'), { name: 'invoices' })
  async book({ orderId }: Order): Promise<void> {
    await report(`billed ${orderId}`);
  }
}

@Public()
@Controller('hooks')
class PaymentsController {
  constructor(
    private readonly recorder: DeliveryRecorder,
    private readonly webhooks: Webhooks<typeof eventTypes>,
  ) {}

  @Post('payments')
  @HttpCode(204)
  @VerifyWebhook('payments')
  async pay(@Body('orderId') orderId: string, @Body('customer') tenant: string): Promise<void> {
    await this.recorder.transaction(async (tx) => {
      await this.recorder.record(tx, orderPaid({ orderId }));
      await this.webhooks.publish(tx, { tenant, type: 'order.paid', data: { orderId } });
    });
  }
}

@Public()
@Controller('health')
class HealthController {
  private static checks = 0;

  constructor(
    private readonly health: HealthCheckService,
    private readonly deliveries: DeliveriesHealthIndicator,
  ) {}

  @Get()
  @HealthCheck()
  async ready(): Promise<object> {
    const result = await this.health.check([() => this.deliveries.readiness('deliveries', { degradedAs: 'up' })]);
    return { ...result, checks: (HealthController.checks += 1) };
  }
}

/** The application's own routes, on which the test sees that a neighbour is at work. */
@Controller('visits')
class VisitsController {
  private static count = 0;

  constructor(@Inject('neighbours') private readonly neighbours: readonly SetUp[]) {}

  @Get()
  visit(@Req() request: unknown): object {
    VisitsController.count += 1;
    const contexts = this.neighbours.map(({ readContext }) => readContext?.(request));
    return Object.assign({ count: VisitsController.count, padding: 'x'.repeat(2_000) }, ...contexts);
  }

  @Post()
  add(): void {}
}

export function shopModule(neighbours: readonly SetUp[]): Type {
  const access = { guards: [SignedIn], decorators: [], tenantOf: ({ user }: any) => user.name };
  const sender = { standard: [new StandardSecret(process.env.SENDER_SECRET!)] };
  @Module({
    imports: [
      ...neighbours.flatMap(({ imports = [] }) => imports),
      TerminusModule,
      DeliveriesModule.forRoot({
        connection: process.env.DATABASE_URL,
        admin: {
          guards: [SignedIn],
          isOperator: () => true,
          decorators: neighbours.flatMap(({ adminDecorators = [] }) => adminDecorators),
          signInPage: true,
          canSeePayload: ({ user }: any) => user.name === 'grace',
        },
      }),
      WebhooksModule.forRoot({
        keyring: WebhookKeyring.from(process.env.WEBHOOK_KEYS),
        http: { testMode: true },
        eventTypes,
        api: access,
        receive: { payments: sender, billing: { ...sender, path: 'hooks/billing' } },
      }),
      WebhookPortalModule.forRoot({
        name: 'Shop',
        baseUrl: 'http://127.0.0.1',
        linkDecorators: [Public()],
        session: access,
      }),
    ],
    controllers: [PaymentsController, HealthController, VisitsController],
    providers: [
      Handlers,
      { provide: 'neighbours', useValue: neighbours },
      ...neighbours.flatMap(({ providers = [] }) => providers),
    ],
  })
  class ShopModule {}
  return ShopModule;
}
