import { Module, type CanActivate, type DynamicModule, type INestApplication, type Type } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { ScheduleModule } from '@nestjs/schedule';
import { TypeOrmModule } from '@nestjs/typeorm';
import { DeliveriesModule, DeliveryChannel, succeeded, type Outcome } from 'nest-deliveries';
import type { AddressInfo } from 'node:net';
import { StderrLogger } from './stderr-logger';

@DeliveryChannel({ name: 'bench', maxAge: '7d' })
class BenchChannel {
  deliveries(): [] {
    return [];
  }

  send(): Promise<Outcome> {
    return Promise.resolve(succeeded());
  }
}

@Module({})
class AdminBenchModule {}

const everybody: CanActivate = {
  canActivate(context) {
    context.switchToHttp().getRequest<{ user?: unknown }>().user = 'bench';
    return true;
  },
};

export interface ServedBench {
  /** URL of the dashboard, with a trailing slash. */
  readonly url: string;
  readonly nest: INestApplication;
  close(): Promise<void>;
}

/** An application with the operators' routes. */
export async function serveBench(
  databaseUrl: string,
  imports: readonly DynamicModule[] = [],
  providers: Type[] = [BenchChannel],
): Promise<ServedBench> {
  const nest: INestApplication = await NestFactory.create(
    {
      module: AdminBenchModule,
      imports: [
        TypeOrmModule.forRoot({ type: 'postgres', url: databaseUrl }),
        ScheduleModule.forRoot(),
        DeliveriesModule.forRoot({
          workers: 0,
          cleanUpInterval: false,
          admin: { guards: [everybody], isOperator: () => true, canSeePayload: () => true },
        }),
        ...imports,
      ],
      providers,
    },
    { logger: new StderrLogger({ logLevels: ['error', 'warn'] }), forceCloseConnections: true },
  );
  await nest.listen(0, '127.0.0.1');
  const { port } = nest.getHttpServer().address() as AddressInfo;
  return { url: `http://127.0.0.1:${port}/admin/deliveries/`, nest, close: () => nest.close() };
}
