import { type INestApplicationContext, Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { ScheduleModule } from '@nestjs/schedule';
import {
  DeliveriesModule,
  type DeliveriesOptions,
  DeliveryChannel,
  type DeliveryEvent,
  deliveryEvent,
  DeliveryHandler,
  DeliveryRecorder,
  type Handling,
  type RecordedEvent,
  succeeded,
} from 'nest-deliveries';
import type { Client } from 'pg';
import { until } from '../../../../../support/until';
import { allClients, type ClientName, type Setup } from './clients';
import { Runs } from './runs';

export type Mode = 'join' | 'separate';
type Work = (tx: any) => Promise<unknown>;

export interface Application extends Setup {
  readonly nest: INestApplicationContext;
  readonly recorder: DeliveryRecorder;
  readonly mode: Mode;
  /** Set if the programs' events go to handlers. */
  readonly runs: Runs | undefined;
  /** Runs `work` in the only attempt of a transactional handler, and rejects if its delivery fails. */
  inHandler(work: Work, timeout?: 'short'): Promise<void>;
  sendMail(name: string, tx?: any): Promise<RecordedEvent>;
  takeEmails(): Promise<string[]>;
  stop(): Promise<void>;
}

export const noted = deliveryEvent<{ name: string; isKeyed?: boolean }>('noted');
const [runPatiently, runHastily] = [deliveryEvent('run_patiently'), deliveryEvent('run_hastily')];
const once = { transactional: true, maxAttempts: 1 } as const;

/** Its deliveries stay in the table. */
@DeliveryChannel({ name: 'notes', maxAge: '1d', workers: 0 })
export class Notes {
  /** Gives each delivery its own ordering key, for which no other call waits. */
  isOrdered = false;

  deliveries(event: DeliveryEvent) {
    if (!noted.is(event)) return [];
    const { name, isKeyed } = event.payload;
    const keys = { ...(isKeyed && { dedupeKey: name }), ...(this.isOrdered && { orderingKey: name }) };
    return [{ destination: name, payload: null, ...keys }];
  }
  send = async () => succeeded();
}

class Handlers {
  work!: Work;

  @DeliveryHandler(runPatiently, { name: 'patient', ...once, sendTimeout: '50s' })
  async patient(_: void, { tx }: Handling<unknown>): Promise<void> {
    await this.work(tx);
  }

  @DeliveryHandler(runHastily, { name: 'hasty', ...once, sendTimeout: 100 })
  async hasty(_: void, { tx }: Handling<unknown>): Promise<void> {
    await this.work(tx);
  }
}

/**
 * @param observer a connection that doesn't belong to the application
 * @param mode `join` sets no option, so it also starts on a release that doesn't have one
 * @param standaloneCalls also adds `EmailQueue`, whose emails stay in the table
 */
export async function startApplication(
  url: string,
  observer: Client,
  client: ClientName,
  mode: Mode,
  poolSize = 10,
  toHandlers = false,
  standaloneCalls?: DeliveriesOptions['standaloneCalls'],
): Promise<Application> {
  const setup: Setup = await allClients[client](url, poolSize);
  const deliveries = DeliveriesModule.forRoot({
    migrate: true,
    pollInterval: 100,
    metrics: false,
    cleanUpInterval: false,
    ...setup.options,
    ...(mode === 'separate' && { nestedTransactions: mode }),
    ...(standaloneCalls && { standaloneCalls, run: ['handlers'] }),
  });
  // Loaded only here, because other searches run on releases without `EmailQueue`.
  const emails: typeof import('./emails') | undefined = standaloneCalls && require('./emails');
  @Module({
    imports: [
      ...(setup.imports ?? []),
      ScheduleModule.forRoot(),
      deliveries,
      ...(emails ? [emails.emailModule()] : []),
    ],
    providers: [Notes, Handlers, ...(toHandlers ? [Runs] : [])],
  })
  class Root {}
  const nest = await NestFactory.createApplicationContext(Root, { logger: false, abortOnError: false });
  const recorder = nest.get(DeliveryRecorder);

  async function inHandler(work: Work, timeout?: 'short'): Promise<void> {
    nest.get(Handlers).work = work;
    const recorded = await recorder.transaction((tx) => recorder.record(tx, timeout ? runHastily() : runPatiently()));
    const ended = `SELECT status, last_error FROM deliveries.deliveries WHERE id = $1 AND status <> 'pending'`;
    const row = await until(
      'the delivery has ended',
      async () => (await observer.query(ended, [recorded.deliveries[0]!.id])).rows[0],
      60_000,
    );
    if (row.status !== 'succeeded') throw new Error(row.last_error);
  }

  const runs = toHandlers ? nest.get(Runs).watch(nest) : undefined;
  return {
    ...setup,
    runs,
    nest,
    recorder,
    mode,
    inHandler,
    sendMail: (name, tx) => emails!.sendMail(nest, name, tx),
    takeEmails: async () => (await emails?.takeEmails(observer)) ?? [],
    stop: async () => void (await nest.close().then(setup.close)),
  };
}
