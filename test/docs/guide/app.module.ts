import { Logger, Module } from '@nestjs/common';
import { TerminusModule } from '@nestjs/terminus';
import { TypeOrmModule } from '@nestjs/typeorm';
import { DeliveriesModule } from 'nest-deliveries';
import { EmailModule, nodemailerTransport } from 'nest-deliveries/email';
import { createTransport } from 'nodemailer';
import { Account } from './account.entity';
import { AccountsController } from './accounts.controller';
import { AccountsService } from './accounts.service';
import { Crm } from './crm';
import { HealthController } from './health.controller';
import { OperatorsGuard } from './operators.guard';

const isDev = process.env.NODE_ENV !== 'production';

@Module({
  imports: [
    TypeOrmModule.forRoot({
      type: 'postgres',
      url: process.env.DATABASE_URL,
      entities: [Account],
      synchronize: isDev,
      connectTimeoutMS: 5000,
    }),
    DeliveriesModule.forRoot({
      channels: { 'email.handlers': { maxAge: '3d' } },
      admin: { guards: [OperatorsGuard], canSeePayload: () => true },
      errorDetails: isDev,
    }),
    EmailModule.forRoot({
      encryptionKeys: process.env.EMAIL_KEYS,
      transport: nodemailerTransport(createTransport(process.env.SMTP_URL)),
      from: { name: 'Example', address: 'hello@example.com' },
      onSendError: (error, { id }) => Logger.warn(`Delivery ${id}: ${error.message}`, 'Relay'),
    }),
    TerminusModule,
  ],
  controllers: [AccountsController, HealthController],
  providers: [AccountsService, Crm],
})
export class AppModule {}
