import { Module } from '@nestjs/common';
import { ScheduleModule } from '@nestjs/schedule';
import { DeliveriesModule } from 'nest-deliveries';
import { AccountsService } from './accounts.service';
import { PrismaModule, PrismaService } from './prisma.module';

@Module({
  imports: [
    ScheduleModule.forRoot(),
    PrismaModule,
    DeliveriesModule.forRootAsync({
      inject: [PrismaService],
      useFactory: (prisma: PrismaService) => ({
        connection: process.env.DATABASE_URL,
        // This limit must cover the `sendTimeout` of your transactional handlers.
        transaction: (run) => prisma.$transaction(run, { timeout: 60_000 }),
        standaloneCalls: 'direct',
      }),
    }),
  ],
  providers: [AccountsService],
})
export class AppModule {}
