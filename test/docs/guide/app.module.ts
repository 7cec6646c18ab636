import { Logger, Module } from '@nestjs/common';
import { ConfigModule } from '@nestjs/config';
import { ApiBasicAuth } from '@nestjs/swagger';
import { TerminusModule } from '@nestjs/terminus';
import { TypeOrmModule } from '@nestjs/typeorm';
import { PrometheusModule } from '@willsoto/nestjs-prometheus';
import { DeliveriesModule } from 'nest-deliveries';
import { EmailModule, nodemailerTransport } from 'nest-deliveries/email';
import { WebhookKeyring, WebhooksModule } from 'nest-deliveries/webhooks';
import { createTransport } from 'nodemailer';
import { Account } from './account.entity';
import { AccountsController } from './accounts.controller';
import { AccountsService } from './accounts.service';
import { Crm } from './crm';
import { HealthController } from './health.controller';
import { MetricsController } from './metrics.controller';
import { OperatorsGuard } from './operators.guard';
import { OrdersController } from './orders.controller';
import { eventTypes, ShipmentsController } from './shipments.controller';
import { WarehouseHealthController } from './warehouse-health.controller';
import { WarehouseChannel } from './warehouse.channel';

const isDev = process.env.NODE_ENV !== 'production';

@Module({
  imports: [
    ConfigModule.forRoot(),
    TypeOrmModule.forRoot({
      type: 'postgres',
      url: process.env.DATABASE_URL,
      entities: [Account],
      synchronize: isDev,
      connectTimeoutMS: 5000,
    }),
    DeliveriesModule.forRoot({
      channels: { 'email.handlers': { maxAge: '3d' } },
      admin: {
        guards: [OperatorsGuard],
        isOperator: ({ user }) => user.role === 'admin',
        canSeePayload: () => true,
        decorators: [ApiBasicAuth()],
      },
      errorDetails: isDev,
    }),
    EmailModule.forRoot({
      encryptionKeys: process.env.EMAIL_KEYS,
      transport: nodemailerTransport(createTransport(process.env.SMTP_URL)),
      from: { name: 'Example', address: 'hello@example.com' },
      onSendError: (error, { id }) => Logger.warn(`Delivery ${id}: ${error.message}`, 'Relay'),
    }),
    TerminusModule,
    PrometheusModule.register({ controller: MetricsController }),
    WebhooksModule.forRoot({
      keyring: WebhookKeyring.from(process.env.WEBHOOK_KEYS),
      eventTypes,
      api: {
        guards: [OperatorsGuard],
        decorators: [ApiBasicAuth()],
        tenantOf: (request: { user: { name: string } }) => request.user.name,
      },
      http: { testMode: isDev },
    }),
  ],
  controllers: [AccountsController, HealthController, OrdersController, WarehouseHealthController, ShipmentsController],
  providers: [AccountsService, Crm, WarehouseChannel],
})
export class AppModule {}
