import { type INestApplicationContext, Module, type Type } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { TypeOrmModule } from '@nestjs/typeorm';
import {
  cancelled,
  DeliveriesModule,
  deliveryEvent,
  DeliveryHandler,
  type Handling,
  postponed,
  retry,
  skipped,
} from 'nest-deliveries';
import { eventType, WebhookKeyring, WebhooksModule } from 'nest-deliveries/webhooks';
import { sharedKeys } from '../../../support/releases/shared-keys';
import type { Server } from '../driver/server';
import { defaults, type LanePlan, type Plan } from '../plan';
import { scheduleHandlers } from './schedules';

/** What a job's event or message carries. */
export interface Payload {
  readonly id: number;
  readonly key?: string;
  readonly dedupeKey?: string;
  readonly tenant?: string;
  readonly priority?: number;
}

/** How an attempt ends. `hold` and `refuse` both stop the whole lane, but only `refuse` counts as an attempt. */
export type Answer = (
  | { readonly kind: 'succeed' | 'throw' }
  | { readonly kind: 'postpone' | 'hold' | 'refuse'; readonly forMs: number }
) & {
  /** The one job of a batch that ends this way. The others succeed. Default: all end this way. */
  readonly onlyJob?: number;
};

export interface ApplicationSettings {
  readonly plan: Plan;
  readonly server: Server;
  readonly database: string;
  /** The index of a worker; undefined for a web server. */
  readonly worker: number | undefined;
  /** Replace the options that follow from the plan. */
  readonly moduleOptions?: object;
  readonly handlerOptions?: object;
  /** @param otherIds the further jobs of its batch */
  runJob(id: number, otherIds?: readonly number[], handling?: Handling): Promise<Answer>;
  /** Ends the job's attempt if it is one that calls nobody, and returns whether it is. */
  endsWithoutCall(id: number): boolean;
  around(id: number, run: () => Promise<unknown>): Promise<unknown>;
  log(line: string): void;
}

const retryDelays = Array.from({ length: 30 }, () => defaults.retryMs);

export const eventOf = (lane: LanePlan) => deliveryEvent<Payload>(lane.name);

/** Starts what a user would write for the plan. It uses only the public API, so that it also runs on a release. */
export function startApplication(settings: ApplicationSettings): Promise<INestApplicationContext> {
  const { plan, server, database } = settings;
  const { host, port, user: username } = server.address;
  const handlers = plan.lanes.filter(({ customer }) => !customer);
  const endpoints = plan.lanes.filter(({ customer }) => customer);

  @Module({
    imports: [
      TypeOrmModule.forRoot({ type: 'postgres', host, port, username, database, installExtensions: false }),
      DeliveriesModule.forRoot({ ...moduleOptionsOf(settings), ...settings.moduleOptions }),
      ...(endpoints.length > 0 ? [webhooksModuleOf(endpoints, settings)] : []),
    ],
    providers: [...handlers.map((lane) => handlerOf(lane, settings)), ...scheduleHandlers(plan)],
  })
  class AppModule {}

  const log = (message: unknown): void => settings.log(String(message));
  const logger = { log: () => undefined, warn: log, error: log };
  return NestFactory.createApplicationContext(AppModule, { abortOnError: false, logger });
}

function moduleOptionsOf(settings: ApplicationSettings): object {
  const { plan, worker } = settings;
  const switchedOff = plan.lanes.filter(({ offIn }) => worker !== undefined && offIn?.includes(worker));
  const around = ({ payload }: { payload: Payload }, run: () => Promise<unknown>) => settings.around(payload.id, run);
  const slots = plan.endpointSlots && { workers: 1, concurrency: plan.endpointSlots };
  const webhooks = { lease: defaults.leaseMs, sendTimeout: '10s', retry: retryDelays, ...slots };
  return withoutUndefined({
    lease: defaults.leaseMs,
    pollInterval: plan.withoutPolls ? '1h' : undefined,
    metrics: false,
    logAttempts: 'none',
    run: worker === undefined ? [] : undefined,
    handlerTransactions: plan.transactions,
    channels: plan.lanes.some(({ customer }) => customer) ? { webhooks } : undefined,
    handlers: withoutUndefined({
      concurrency: plan.slots,
      around: plan.mutexPerAccount ? around : undefined,
      byName:
        switchedOff.length > 0
          ? Object.fromEntries(switchedOff.map(({ name }) => [name, { concurrency: 0 }]))
          : undefined,
    }),
  });
}

function handlerOf(lane: LanePlan, settings: ApplicationSettings): Type {
  const keyOf = lane.keys ? ({ key }: Payload) => key : undefined;
  const options = withoutUndefined({
    name: lane.name,
    retry: lane.hasBackoff ? { first: defaults.retryMs, max: defaults.retryMs } : retryDelays,
    concurrency: lane.concurrency,
    globalConcurrency: lane.globalConcurrency,
    perSecond: lane.perSecond,
    perSecondPerTenant: lane.perSecondPerTenant,
    transactional: lane.transactional,
    batchSize: lane.jobsPerCall,
    batchRetries: lane.jobsPerCall === undefined ? undefined : (lane.batchRetries ?? false),
    sendTimeout: lane.sendTimeoutMs,
    orderingKey: lane.latestOnly ? undefined : keyOf,
    latestOnly: lane.latestOnly ? keyOf : undefined,
    dedupeKey: lane.dedupeKeys ? ({ dedupeKey }: Payload) => dedupeKey : undefined,
    dedupeUntil: lane.dedupeKeys ? 'ended' : undefined,
    tenant: lane.tenants ? ({ tenant }: Payload) => tenant : undefined,
    ...(lane.tenants && ((lane.latestOnly && keyOf) || lane.dedupeKeys) ? sharedKeys : {}),
    priority: lane.priorities ? ({ priority }: Payload) => priority : undefined,
    ...settings.handlerOptions,
  });

  class Handler {
    @DeliveryHandler(eventOf(lane), options as { name: string })
    async handle(payloads: Payload | Payload[], handling: Handling) {
      const ids = [payloads].flat().map((payload) => payload.id);
      const id = ids[0]!;
      if (settings.endsWithoutCall(id)) {
        return lane.withoutCall === 'cancel' ? cancelled('unwanted') : skipped('unwanted');
      }
      const answer = await settings.runJob(id, ids.slice(1), handling);
      if (answer.onlyJob !== undefined) {
        return ids.map((each) => (each === answer.onlyJob ? outcomeOf(answer) : undefined));
      }
      if (answer.kind === 'throw') {
        throw new Error('The job failed on purpose.');
      }
      return outcomeOf(answer);
    }
  }
  return Handler;
}

function outcomeOf(answer: Answer): unknown {
  switch (answer.kind) {
    case 'throw':
      return retry('on_purpose');
    case 'postpone':
      return postponed(answer.forMs, { onlyThis: true });
    case 'hold':
      return postponed(answer.forMs);
    case 'refuse':
      return retry(429, { retryAfter: answer.forMs });
    default:
      return undefined;
  }
}

function webhooksModuleOf(endpoints: readonly LanePlan[], settings: ApplicationSettings) {
  const type = eventType<object>({ description: 'A job of the simulation.', example: {} });
  const filter = (message: { type: string; data: object }): boolean => {
    const passes = !settings.endsWithoutCall((message.data as Payload).id);
    if (!passes && endpoints.find(({ name }) => name === message.type)?.withoutCall === 'formatError') {
      throw new Error('The format failed on purpose.');
    }
    return passes;
  };
  const needsFormat = endpoints.some(({ withoutCall }) => withoutCall);
  return WebhooksModule.forRoot({
    keyring: WebhookKeyring.from(`simulation:${Buffer.alloc(32, 7).toString('base64')}`),
    http: { testMode: true },
    eventTypes: Object.fromEntries(endpoints.map(({ name }) => [name, type])),
    ...(needsFormat && { endpoints: { formats: { picky: { filter } }, defaultFormat: 'picky' } }),
  });
}

/** A release refuses options that it doesn't know, even if they are undefined. */
function withoutUndefined(options: object): object {
  return Object.fromEntries(Object.entries(options).filter(([, value]) => value !== undefined));
}
