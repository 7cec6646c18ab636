import { Module, type INestApplicationContext, type ModuleMetadata, type Type } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { ScheduleModule } from '@nestjs/schedule';
import { TypeOrmModule } from '@nestjs/typeorm';
import {
  DeliveriesModule,
  DeliveryChannel,
  succeeded,
  type DeliveriesOptions,
  type Delivery,
  type DeliveryDraft,
} from 'nest-deliveries';
import type { Handle, payload } from '../contender';
import { productionOptions } from './production-options';

type Payload = ReturnType<typeof payload>;

let handle: Handle = () => undefined;

/** Applies to the next application that starts. */
export const sendThrough = (send: Handle): void => {
  handle = send;
};

@DeliveryChannel({ name: 'bench', maxAge: '7d' })
export class BenchChannel {
  private readonly handle = handle;

  deliveries(): DeliveryDraft<Payload>[] {
    return [];
  }

  async send({ payload: { seq } }: Delivery<Payload>) {
    await this.handle(seq);
    return succeeded();
  }
}

export interface ApplicationOptions {
  readonly poolSize?: number;
  /** Replaces the channel that sends nothing. */
  readonly channel?: Type;
  /** Additional modules. */
  readonly imports?: NonNullable<ModuleMetadata['imports']>;
}

@Module({})
class BenchModule {}

/**
 * Starts the module as a user would: a Nest application with default options and a production log level, which omits
 * the `debug` line of each successful attempt.
 */
export function startApplication(
  url: string,
  options: DeliveriesOptions,
  { poolSize = 8, imports = [], channel = BenchChannel }: ApplicationOptions = {},
): Promise<INestApplicationContext> {
  const module = {
    module: BenchModule,
    imports: [
      TypeOrmModule.forRoot({ type: 'postgres', url, poolSize }),
      ScheduleModule.forRoot(),
      DeliveriesModule.forRoot({ ...productionOptions, ...options }),
      ...imports,
    ],
    providers: [channel],
  };
  return NestFactory.createApplicationContext(module, { logger: ['fatal', 'error', 'warn', 'log'] });
}
