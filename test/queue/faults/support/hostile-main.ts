// An application whose channel, logger and type parsers misbehave. random-misbehaviour.extended.spec.ts starts it.
import 'reflect-metadata';
import { Logger, Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { ScheduleModule } from '@nestjs/schedule';
import { TypeOrmModule } from '@nestjs/typeorm';
import {
  type ChannelHandler,
  DeliveriesModule,
  type Delivery,
  DeliveryChannel,
  type DeliveryDraft,
  failed,
  type Outcome,
  succeeded,
} from 'nest-deliveries';
import type { AddressInfo } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { types } from 'pg';
import { shortLease, testPace } from '../../../support/deliveries-app';
import { hostileErrors, hostileOutcomes } from './hostile-values';

/** What the channel does with a delivery. Payloads may also have any other form. */
export interface Deed {
  readonly does?: 'throw' | 'throw late' | 'return' | 'throw in onFailed';
  /** A key of the hostile values. */
  readonly what?: string;
}

@DeliveryChannel({ name: 'mail', maxAge: '1d', maxAttempts: 2, sendTimeout: 500, retry: { first: 10, max: 50 } })
class Mail implements ChannelHandler<Deed | null> {
  deliveries(): DeliveryDraft<Deed>[] {
    return [];
  }

  async send({ payload }: Delivery<Deed | null>): Promise<Outcome> {
    const { does, what = 'null' } = payload ?? {};
    if (does === 'throw') throw hostileErrors[what]!();
    if (does === 'return') return hostileOutcomes[what]!() as Outcome;
    if (does === 'throw in onFailed') return failed(410);
    if (does !== 'throw late') return succeeded();
    await delay(1_700);
    throw hostileErrors[what]!();
  }

  onFailed({ payload }: Delivery<Deed | null>): void {
    if (payload?.does === 'throw in onFailed') throw hostileErrors[payload.what!]!();
  }
}

@Module({
  imports: [
    TypeOrmModule.forRoot({ type: 'postgres', url: process.argv[2]!, retryAttempts: 0 }),
    ScheduleModule.forRoot(),
    DeliveriesModule.forRoot({
      ...testPace,
      ...shortLease,
      metrics: {},
      admin: { guards: [{ canActivate: () => true }], isOperator: () => true, canSeePayload: () => true },
    }),
  ],
  providers: [Mail],
})
class Application {}

async function main(): Promise<void> {
  const { TIMESTAMPTZ, INT8, JSONB } = types.builtins;
  for (const type of [TIMESTAMPTZ, INT8, JSONB]) types.setTypeParser(type, (text) => text);
  const app = await NestFactory.create(Application, { logger: ['error'] });
  await app.listen(0, '127.0.0.1');
  const broken = (...given: unknown[]): void => {
    if (given.at(-1) === 'Deliveries' && Math.random() < 0.5) throw new Error('The disk is full');
  };
  Logger.overrideLogger({ log: broken, warn: broken, error: broken });
  process.send!((app.getHttpServer().address() as AddressInfo).port);
}

void main();
