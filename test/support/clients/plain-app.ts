import { ScheduleModule } from '@nestjs/schedule';
import { DeliveriesModule, type DeliveriesOptions } from 'nest-deliveries';
import { openTransaction } from '../../../libs/queue/src';
import { startApp, testPace, withStandaloneCalls } from '../deliveries-app';
import type { Type } from '@nestjs/common';

/** Runs a statement through the client that opened the transaction. */
export const runIn = (tx: any, text: string, columns?: string[]) =>
  openTransaction(tx).query(text, [], undefined, columns);

/** An application without TypeORM's module. */
export const startWith = (url: string, providers: Type[], options: DeliveriesOptions) =>
  startApp({
    imports: [
      ScheduleModule.forRoot(),
      DeliveriesModule.forRoot({ ...testPace, connection: url, ...withStandaloneCalls(options) }),
    ],
    providers,
  });
