import { type Provider, type Type } from '@nestjs/common';
import { channelIn, deliveriesToken, DeliveryCleaner, DeliveryOperations, DeliveryRecorder } from 'nest-deliveries';
import { DeliveriesLogger, undiciProblem } from '../../options/src';
import { KeyedMutex } from '../../utils/src';
import { LaneControl, QueueSeam, WakeUps } from '../../queue/src';
import type { OutboundHttp } from 'nest-deliveries/outbound-http';
import type { Catalog } from './catalog/event-type';
import { type CatalogEntry, readCatalog } from './catalog/read-catalog';
import { EndpointChannel } from './deprecated/endpoint.channel';
import { TenantMessages } from './deprecated/tenant-messages';
import { webhookEndpointsProvider } from './deprecated/webhook-endpoints';
import { EndpointHealth } from './endpoint/endpoint-health';
import { endpointChannel, EndpointStore } from './endpoint/endpoint-store';
import { EndpointSummaries } from './endpoint/endpoint-summaries';
import { PatternExpander } from './endpoint/subscription';
import { FilteredBacklog } from './endpoint/filtered-backlog';
import { FormatExamples } from './format/format-examples';
import { Formats } from './format/formats';
import { AttemptDetails } from './message/attempt-details';
import { AttemptList } from './message/attempt-list';
import { AttemptLog } from './message/attempt-log';
import { messageCleanUpSteps } from './message/clean-up';
import { MessageLog } from './message/message-log';
import { OldMessages } from './message/old-messages';
import { TenantPaces } from './message/paces';
import { Publisher } from './message/publisher';
import { Resender } from './message/resender';
import { orderCleanUpStep, MessageOrder } from './order/message-order';
import { FailedMessages } from './tenant/failed-messages';
import { MistakeWarnings } from './tenant/mistake-warnings';
import { Recoveries } from './tenant/recoveries';
import { IdempotentCalls } from './tenant/repeats';
import { httpToken, optionsToken, tenantDatabaseToken } from './tokens';
import { Webhooks } from './webhooks';
import {
  defaultDisableAfterMs,
  reachesInternalHosts,
  requireKeyring,
  type ResolvedWebhooksOptions,
} from './webhooks.options';

/** Creates the `AttemptDetails`, which decide what is stored about a failed attempt, from the module's options. */
function createAttemptDetails(options: ResolvedWebhooksOptions, { userAgent }: OutboundHttp): AttemptDetails {
  const rules = { responses: options.endpoints.responses, locations: !reachesInternalHosts(options), userAgent };
  return new AttemptDetails(requireKeyring(options.keyring, 'endpoints'), rules);
}

/** Adds the body of the event type's example request to a catalogue entry, if it has one. */
function withExampleBody(entry: CatalogEntry, examples: FormatExamples): CatalogEntry {
  const exampleBody = examples.exampleRequest(entry.type)?.body;
  return exampleBody === undefined ? entry : { ...entry, exampleBody };
}

/**
 * Returns a provider that logs an error at the start if this process sends webhooks and has no usable undici. The
 * process still starts, because its jobs and emails don't need undici.
 */
function undiciCheckProvider(deliveries: string | undefined): Provider {
  return {
    provide: Symbol('nest-deliveries webhooks: check of undici'),
    inject: [deliveriesToken(QueueSeam, deliveries)],
    useFactory: (seam: QueueSeam) =>
      seam.checkAtStart(async () => {
        const problem = undiciProblem();
        if (problem && seam.hasWorkers(endpointChannel)) {
          new DeliveriesLogger('Webhooks').error(`This process can't send webhooks. ${problem}`);
        }
      }),
  };
}

/**
 * Returns the providers that publish messages, manage the endpoints of tenants and send to them.
 *
 * @param deliveries the name of the `DeliveriesModule`
 */
export function endpointProviders(deliveries: string | undefined): Provider[] {
  const channelClass = channelIn(EndpointChannel, deliveries);
  const queueToken = (provider: Type): string => deliveriesToken(provider, deliveries);
  return [
    webhookEndpointsProvider(channelClass, deliveries),
    undiciCheckProvider(deliveries),
    {
      provide: TenantMessages,
      inject: [queueToken(QueueSeam), optionsToken],
      useFactory: (seam: QueueSeam, { keyring, endpoints }: ResolvedWebhooksOptions) =>
        new TenantMessages(seam, requireKeyring(keyring, 'endpoints'), endpoints.messages),
    },
    {
      provide: AttemptLog,
      inject: [queueToken(QueueSeam), httpToken, optionsToken],
      useFactory: (seam: QueueSeam, http: OutboundHttp, options: ResolvedWebhooksOptions) =>
        new AttemptLog(seam, createAttemptDetails(options, http)),
    },
    {
      provide: Formats,
      inject: [optionsToken],
      useFactory: ({ endpoints }: ResolvedWebhooksOptions) => new Formats(endpoints.formats, endpoints.defaultFormat),
    },
    {
      provide: FormatExamples,
      inject: [Formats, optionsToken],
      useFactory: (formats: Formats, { eventTypes = {} }: ResolvedWebhooksOptions) =>
        new FormatExamples(formats, eventTypes),
    },
    {
      provide: FilteredBacklog,
      inject: [queueToken(QueueSeam), tenantDatabaseToken, LaneControl, optionsToken, Formats],
      useFactory: (
        { schema }: QueueSeam,
        database: QueueSeam['database'],
        lanes: LaneControl,
        { keyring }: ResolvedWebhooksOptions,
        formats: Formats,
      ) => new FilteredBacklog({ schema, database }, lanes, requireKeyring(keyring, 'endpoints'), formats),
    },
    {
      provide: channelClass,
      inject: [
        queueToken(QueueSeam),
        queueToken(DeliveryRecorder),
        httpToken,
        AttemptLog,
        optionsToken,
        TenantMessages,
        LaneControl,
        Formats,
        FilteredBacklog,
      ],
      useFactory: (
        seam: QueueSeam,
        recorder: DeliveryRecorder,
        http: OutboundHttp,
        log: AttemptLog,
        { keyring, endpoints }: ResolvedWebhooksOptions,
        tenantMessages: TenantMessages,
        lanes: LaneControl,
        formats: Formats,
        filteredBacklog: FilteredBacklog,
      ) =>
        new channelClass(
          tenantMessages,
          seam,
          keyring!,
          http,
          new EndpointHealth(seam, recorder, lanes, endpoints.disableAfter ?? defaultDisableAfterMs),
          log,
          endpoints.legacyHeaders,
          formats,
          filteredBacklog,
        ),
    },
    {
      provide: OldMessages,
      inject: [queueToken(QueueSeam), optionsToken],
      useFactory: (seam: QueueSeam, { keyring }: ResolvedWebhooksOptions) => new OldMessages(seam, keyring!),
    },
    {
      provide: tenantDatabaseToken,
      inject: [queueToken(QueueSeam)],
      useFactory: (seam: QueueSeam) => seam.connect('webhooks', 2),
    },
    {
      provide: LaneControl,
      inject: [queueToken(QueueSeam), tenantDatabaseToken, queueToken(WakeUps)],
      useFactory: ({ schema }: QueueSeam, database: QueueSeam['database'], wakeUps: WakeUps) =>
        new LaneControl({ schema, database }, wakeUps),
    },
    {
      provide: PatternExpander,
      inject: [queueToken(QueueSeam), optionsToken],
      useFactory: (seam: QueueSeam, { eventTypes = {} }: ResolvedWebhooksOptions) =>
        new PatternExpander(seam, Object.keys(eventTypes)),
    },
    {
      provide: Webhooks,
      inject: [
        queueToken(QueueSeam),
        tenantDatabaseToken,
        queueToken(DeliveryRecorder),
        queueToken(DeliveryOperations),
        queueToken(DeliveryCleaner),
        httpToken,
        optionsToken,
        LaneControl,
        Formats,
        FormatExamples,
        FilteredBacklog,
      ],
      useFactory: async (
        seam: QueueSeam,
        database: QueueSeam['database'],
        recorder: DeliveryRecorder,
        operations: DeliveryOperations,
        cleaner: DeliveryCleaner,
        http: OutboundHttp,
        options: ResolvedWebhooksOptions,
        lanes: LaneControl,
        formats: Formats,
        examples: FormatExamples,
        filteredBacklog: FilteredBacklog,
      ) => {
        const { eventTypes = {}, endpoints } = options;
        const keyring = options.keyring!;
        const disableAfterMs = endpoints.disableAfter ?? defaultDisableAfterMs;
        const catalog = await readCatalog(eventTypes);
        const tables = { schema: seam.schema, database };
        const publisher = new Publisher(seam, recorder, channelClass, keyring, {
          eventTypes: new Set(Object.keys(eventTypes)),
          maxSize: endpoints.maxMessageSize,
        });
        cleaner.add(orderCleanUpStep(seam.schema, () => seam.retentionOf(channelClass).failed));
        for (const batch of messageCleanUpSteps(seam.schema, endpoints.keep)) cleaner.add(batch);
        const store = new EndpointStore(tables, keyring, lanes);
        // Each tenant makes one call at a time, so that many requests of one don't delay the others.
        const turns = new KeyedMutex();
        const details = createAttemptDetails(options, http);
        return new Webhooks<Catalog>(tables, {
          store,
          log: new MessageLog(tables, keyring, details),
          attempts: new AttemptList(tables, details),
          summaries: new EndpointSummaries(tables, details, disableAfterMs),
          recoveries: new Recoveries(tables, operations),
          repeats: new IdempotentCalls(tables, turns),
          tables,
          publisher,
          resender: new Resender(tables, operations, publisher, lanes, turns),
          failed: new FailedMessages(operations, store),
          order: new MessageOrder(tables, operations),
          paces: new TenantPaces(tables, turns),
          turns,
          rules: {
            http,
            // Test receivers may listen on any port.
            ports: options.http?.testMode ? undefined : endpoints.ports,
            eventTypes: new Set(Object.keys(eventTypes)),
          },
          catalog: catalog.map((entry) => withExampleBody(entry, examples)),
          formats,
          examples,
          filteredBacklog,
          warnings: new MistakeWarnings(),
          disableAfterMs,
          maxPerTenant: endpoints.maxPerTenant,
        });
      },
    },
  ];
}
