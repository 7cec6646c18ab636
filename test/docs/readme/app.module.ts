import { type CanActivate, Controller, Get, Module, Post } from '@nestjs/common';
import { HealthCheck, HealthCheckService, TerminusModule } from '@nestjs/terminus';
import { TypeOrmModule } from '@nestjs/typeorm';
import { DeliveriesHealthIndicator, DeliveriesModule, DeliveryChannel, DeliveryRecorder } from 'nest-deliveries';
import { type Attempt, type Delivery, type DeliveryEvent, deliveryEvent } from 'nest-deliveries';
import { retry, succeeded } from 'nest-deliveries';
import { Entity, PrimaryGeneratedColumn } from 'typeorm';

@Entity()
export class Order {
  @PrimaryGeneratedColumn('uuid') id!: string;
}

export const orderPaid = deliveryEvent<{ orderId: string }>('order_paid', { subject: (event) => event.orderId });

@DeliveryChannel({ name: 'warehouse', maxAge: '1d' })
class WarehouseChannel {
  // Runs in the transaction, for every event, and returns what to send.
  deliveries(event: DeliveryEvent) {
    return orderPaid.is(event) ? [{ destination: 'warehouse', payload: event.payload }] : [];
  }

  // Runs after the commit, and is retried with backoff until `maxAge`.
  async send({ id, payload }: Delivery, { signal }: Attempt) {
    const headers = { 'content-type': 'application/json', 'idempotency-key': id };
    const body = JSON.stringify(payload);
    const { ok, status } = await fetch(process.env.WAREHOUSE_URL!, { method: 'POST', headers, body, signal });
    return ok ? succeeded() : retry(status);
  }
}

@Controller()
class ShopController {
  constructor(
    private readonly recorder: DeliveryRecorder,
    private readonly health: HealthCheckService,
    private readonly deliveries: DeliveriesHealthIndicator,
  ) {}

  @Post('orders')
  pay() {
    return this.recorder.transaction(async (tx) => {
      const order = await tx.save(new Order());
      await this.recorder.record(tx, orderPaid({ orderId: order.id }));
      return order;
    });
  }

  @Get('health')
  @HealthCheck()
  check() {
    return this.health.check([() => this.deliveries.readiness()]);
  }
}

// In your application, use the guard that signs your users in.
const adminGuard: CanActivate = {
  canActivate(context) {
    const request = context.switchToHttp().getRequest();
    const token = process.env.ADMIN_TOKEN;
    if (token && request.headers.authorization === `Bearer ${token}`) request.user = { name: 'admin', role: 'admin' };
    return request.user !== undefined;
  },
};

@Module({
  imports: [
    TypeOrmModule.forRoot({ type: 'postgres', url: process.env.DATABASE_URL, entities: [Order], synchronize: true }),
    DeliveriesModule.forRoot({
      admin: { guards: [adminGuard], isOperator: ({ user }) => user.role === 'admin', signInPage: true },
    }),
    TerminusModule,
  ],
  controllers: [ShopController],
  providers: [WarehouseChannel],
})
export class AppModule {}
