import { Inject, Injectable, type Type } from '@nestjs/common';
import type { DeliveryCleaner, DeliveryOperations, DeliveryRecorder } from '../../deliveries/src';
import type { OutboundHttp } from '../../outbound-http/src';
import { LaneControl, QueueSeam } from '../../queue/src';
import { KeyedMutex } from '../../utils/src';
import type { Catalog } from './endpoints/catalog/event-type';
import { type CatalogEntry, readCatalog } from './endpoints/catalog/read-catalog';
import { EndpointStore } from './endpoints/endpoint/endpoint-store';
import { EndpointSummaries } from './endpoints/endpoint/endpoint-summaries';
import type { EndpointChannel } from './endpoints/attempt/endpoint.channel';
import { FilteredBacklog } from './endpoints/endpoint/filtered-backlog';
import { FormatExamples } from './endpoints/format/format-examples';
import { Formats } from './endpoints/format/formats';
import { AttemptDetails } from './endpoints/log/attempt-details';
import { AttemptList } from './endpoints/log/attempt-list';
import { messageCleanUpSteps } from './endpoints/message/clean-up';
import { MessageLog } from './endpoints/log/message-log';
import { TenantPaces } from './endpoints/message/paces';
import { Publisher } from './endpoints/publish/publisher';
import { Resender } from './endpoints/publish/resender';
import { TenantTables } from './endpoints/message/tenant-tables';
import { MessageOrder, orderCleanUpStep } from './endpoints/order/message-order';
import { FailedMessages } from './endpoints/tenant/failed-messages';
import { MistakeWarnings } from './endpoints/tenant/mistake-warnings';
import { Recoveries } from './endpoints/tenant/recoveries';
import { IdempotentCalls } from './endpoints/tenant/repeats';
import { cleanerToken, httpToken, operationsToken, optionsToken, recorderToken } from './core/tokens';
import { Webhooks } from './endpoints/tenant/webhooks';
import { requireKeyring, type ResolvedWebhooksOptions } from './webhooks.options';

/** Creates `Webhooks`. Nest can't call that constructor itself, because the catalogue is checked asynchronously. */
@Injectable()
export class WebhooksFactory {
  constructor(
    private readonly seam: QueueSeam,
    private readonly tables: TenantTables,
    private readonly lanes: LaneControl,
    private readonly details: AttemptDetails,
    private readonly formats: Formats,
    private readonly examples: FormatExamples,
    private readonly filteredBacklog: FilteredBacklog,
    @Inject(optionsToken) private readonly options: ResolvedWebhooksOptions,
    @Inject(httpToken) private readonly http: OutboundHttp,
    @Inject(recorderToken) private readonly recorder: DeliveryRecorder,
    @Inject(operationsToken) private readonly operations: DeliveryOperations,
    @Inject(cleanerToken) private readonly cleaner: DeliveryCleaner,
  ) {}

  /** Checks the catalogue, adds the steps that clean up messages, and returns the service. */
  async create(channelClass: Type<EndpointChannel>): Promise<Webhooks<Catalog>> {
    const { seam, tables, lanes, details, operations, options } = this;
    const { eventTypes = {}, endpoints } = options;
    const catalog = await readCatalog(eventTypes);
    this.cleaner.add(orderCleanUpStep(seam, () => this.cleaner.retentionOf(channelClass).failed));
    const keepMs = this.cleaner.addRetention('endpoints.keep', endpoints.keep);
    for (const step of messageCleanUpSteps(seam.schema, keepMs)) this.cleaner.add(step);

    const keyring = requireKeyring(options.keyring, 'endpoints');
    const disableAfterMs = endpoints.disableAfter;
    const typeNames = new Set(Object.keys(eventTypes));
    const messageRules = { eventTypes: typeNames, maxSize: endpoints.maxMessageSize };
    const publisher = new Publisher(seam, this.recorder, channelClass, keyring, messageRules);
    const store = new EndpointStore(tables, keyring, lanes, seam.builtInEvents);
    const turns = new KeyedMutex();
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
      failed: new FailedMessages(tables.schema, operations, store),
      order: new MessageOrder(tables, operations, seam.builtInEvents),
      paces: new TenantPaces(tables, turns),
      turns,
      // Test receivers may listen on any port.
      rules: { http: this.http, ports: options.http?.testMode ? undefined : endpoints.ports, eventTypes: typeNames },
      catalog: catalog.map((entry) => this.withExampleBody(entry)),
      formats: this.formats,
      examples: this.examples,
      filteredBacklog: this.filteredBacklog,
      warnings: new MistakeWarnings(),
      disableAfterMs,
      maxPerTenant: endpoints.maxPerTenant,
    });
  }

  /** Adds the body of the event type's example request to a catalogue entry, if it has one. */
  private withExampleBody(entry: CatalogEntry): CatalogEntry {
    const exampleBody = this.examples.exampleRequest(entry.type)?.body;
    return exampleBody === undefined ? entry : { ...entry, exampleBody };
  }
}
