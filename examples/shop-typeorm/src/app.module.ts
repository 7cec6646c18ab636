import { Module } from '@nestjs/common';
import { ScheduleModule } from '@nestjs/schedule';
import { TerminusModule } from '@nestjs/terminus';
import { TypeOrmModule } from '@nestjs/typeorm';
import { DeliveriesModule } from 'nest-deliveries';
import { HealthController } from './health.controller';
import { OperatorsGuard } from './operators.guard';
import { Order } from './order.entity';
import { OrdersController } from './orders.controller';
import { OrdersService } from './orders.service';
import { WarehouseChannel } from './warehouse.channel';

@Module({
  imports: [
    TypeOrmModule.forRoot({
      type: 'postgres',
      url: process.env.DATABASE_URL,
      entities: [Order],
      synchronize: true,
      // Ids then come from PostgreSQL's own gen_random_uuid(), which needs no extension.
      uuidExtension: 'pgcrypto',
      installExtensions: false,
    }),
    ScheduleModule.forRoot(),
    TerminusModule,
    DeliveriesModule.forRoot({ admin: { guards: [OperatorsGuard], isOperator: ({ user }) => user.role === 'admin' } }),
  ],
  controllers: [OrdersController, HealthController],
  providers: [OrdersService, WarehouseChannel],
})
export class AppModule {}
