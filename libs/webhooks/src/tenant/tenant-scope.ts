import type { CatalogEntry } from '../catalog/read-catalog';
import type { EndpointRules } from '../endpoint/check-endpoint';
import type { EndpointStore, StoredEndpoint } from '../endpoint/endpoint-store';
import type { EndpointSummaries } from '../endpoint/endpoint-summaries';
import { WebhookStateError } from '../errors';
import type { FilteredBacklog } from '../endpoint/filtered-backlog';
import type { FormatExamples } from '../format/format-examples';
import type { Formats } from '../format/formats';
import type { AttemptList } from '../message/attempt-list';
import type { MessageLog } from '../message/message-log';
import type { Limit, TenantPaces } from '../message/paces';
import type { Publisher } from '../message/publisher';
import type { TenantTables, Turns } from '../message/tenant-tables';
import type { Resender } from '../message/resender';
import type { MessageOrder } from '../order/message-order';
import type { FailedMessages } from './failed-messages';
import type { MistakeWarnings } from './mistake-warnings';
import type { Recoveries } from './recoveries';
import type { Repeats } from './repeats';

/** What all tenants share. */
export interface TenantParts {
  readonly store: EndpointStore;
  readonly tables: TenantTables;
  readonly summaries: EndpointSummaries;
  readonly log: MessageLog;
  readonly attempts: AttemptList;
  readonly recoveries: Recoveries;
  readonly repeats: Repeats;
  readonly publisher: Publisher;
  readonly resender: Resender;
  readonly failed: FailedMessages;
  readonly order: MessageOrder;
  readonly paces: TenantPaces;
  readonly turns: Turns;
  readonly rules: EndpointRules;
  readonly catalog: readonly CatalogEntry[];
  readonly formats: Formats;
  readonly examples: FormatExamples;
  readonly filteredBacklog: FilteredBacklog;
  readonly warnings: MistakeWarnings;
  readonly maxPerTenant: number;
  readonly disableAfterMs: number;
}

/** Runs the calls of one tenant. If they are `limited`, they take turns and count against its limits. */
export class TenantScope {
  constructor(
    readonly parts: TenantParts,
    readonly tenant: string,
    readonly limited: boolean,
  ) {}

  /** @throws WebhookNotFoundError */
  atEndpoint<T>(id: string, work: (endpoint: StoredEndpoint) => Promise<T>): Promise<T> {
    return this.inTurn(async () => work(await this.parts.store.require(this.tenant, id)));
  }

  change(id: string, change: Parameters<EndpointStore['update']>[2]): ReturnType<EndpointStore['update']> {
    return this.inTurn(() => this.parts.store.update(this.tenant, id, change));
  }

  /** @throws WebhookNotFoundError, WebhookStateError */
  async requireEnabled(id: string): Promise<StoredEndpoint> {
    const endpoint = await this.parts.store.require(this.tenant, id);
    if (endpoint.row.status === 'enabled') return endpoint;
    throw new WebhookStateError('The endpoint is disabled. Enable it first.');
  }

  inTurn<T>(work: () => Promise<T>): Promise<T> {
    return this.limited ? this.parts.turns.take(this.tenant, work) : work();
  }

  /**
   * Takes a permit if `check` passes.
   *
   * @throws WebhookLimitError
   */
  admit<T>(what: Limit, check: () => Promise<T>): Promise<T> {
    return this.limited ? this.parts.paces.take(this.tenant, what, check) : check();
  }

  limit(what: Limit): Promise<void> {
    return this.admit(what, () => Promise.resolve());
  }
}
