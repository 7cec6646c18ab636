import type { DynamicModule, Type } from '@nestjs/common';
import { ScheduleModule } from '@nestjs/schedule';
import type { TestingModule } from '@nestjs/testing';
import { DeliveriesModule, type DeliveriesOptions } from 'nest-deliveries';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import { hostDatabase, startApp } from '../support/deliveries-app';

export interface TestedApp {
  readonly module: TestingModule;
  readonly tester: DeliveriesTester;
}

/** An application with production options and the testing module. */
export async function startTestedApp(
  url: string,
  channels: Type[],
  testing: Type | DynamicModule = DeliveriesTestingModule,
  options: DeliveriesOptions = {},
): Promise<TestedApp> {
  const module = await startApp({
    imports: [
      hostDatabase(url, { poolSize: 4 }),
      ScheduleModule.forRoot(),
      DeliveriesModule.forRoot({ metrics: false, cleanUpInterval: false, ...options }),
      testing,
    ],
    providers: channels,
  });
  return { module, tester: module.get(DeliveriesTester) };
}
