import { Module } from '@nestjs/common';
import { ScheduleModule } from '@nestjs/schedule';
import { TerminusModule } from '@nestjs/terminus';
import { DeliveriesModule } from 'nest-deliveries';
import { HealthController } from './health.controller.js';
import { OperatorsGuard } from './operators.guard.js';
import { OrdersController } from './orders.controller.js';
import { OrdersService } from './orders.service.js';
import { PrismaService } from './prisma.service.js';
import { WarehouseChannel } from './warehouse.channel.js';

@Module({
  imports: [
    ScheduleModule.forRoot(),
    TerminusModule,
    DeliveriesModule.forRoot({
      connection: process.env.DATABASE_URL,
      admin: { guards: [OperatorsGuard], isOperator: ({ user }) => user.role === 'admin' },
    }),
  ],
  controllers: [OrdersController, HealthController],
  providers: [PrismaService, OrdersService, WarehouseChannel],
})
export class AppModule {}
