import { Module } from '@nestjs/common';
import { TypeOrmModule } from '@nestjs/typeorm';
import { DeliveriesModule } from 'nest-deliveries';
import { Account } from './account.entity';
import { AccountsService } from './accounts.service';
import { Crm } from './crm';
import { OperatorsGuard } from './operators.guard';

const isDev = process.env.NODE_ENV !== 'production';

@Module({
  imports: [
    TypeOrmModule.forRoot({ type: 'postgres', url: process.env.DATABASE_URL, entities: [Account], synchronize: true }),
    DeliveriesModule.forRoot({ errorDetails: isDev, admin: { guards: [OperatorsGuard], canSeePayload: () => isDev } }),
  ],
  providers: [Crm, AccountsService],
})
export class AppModule {}
