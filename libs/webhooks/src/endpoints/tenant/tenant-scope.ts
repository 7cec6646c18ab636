// Each tenant does one thing at a time, so that its flood of requests doesn't delay other customers.
import type { KeyedMutex } from '../../../../utils/src';
import type { CatalogEntry } from '../catalog/read-catalog';
import type { EndpointRules } from '../endpoint/check-endpoint';
import type { ChangeOrigin } from '../endpoint/endpoint-events';
import type { EndpointStore, StoredEndpoint } from '../endpoint/endpoint-store';
import type { EndpointSummaries } from '../endpoint/endpoint-summaries';
import { WebhookStateError } from '../../core/errors';
import type { FilteredBacklog } from '../endpoint/filtered-backlog';
import type { FormatExamples } from '../format/format-examples';
import type { Formats } from '../format/formats';
import type { AttemptList } from '../log/attempt-list';
import type { MessageLog } from '../log/message-log';
import type { LimitedAction, TenantPaces } from '../message/paces';
import type { Publisher } from '../publish/publisher';
import type { TenantTables } from '../message/tenant-tables';
import type { Resender } from '../publish/resender';
import type { MessageOrder } from '../order/message-order';
import type { FailedMessages } from './failed-messages';
import type { MistakeWarnings } from './mistake-warnings';
import type { Recoveries } from './recoveries';
import type { IdempotentCalls } from './repeats';

/** The services and options that the `TenantWebhooks` of all tenants share. */
export interface TenantParts {
  readonly store: EndpointStore;
  readonly tables: TenantTables;
  readonly summaries: EndpointSummaries;
  readonly log: MessageLog;
  readonly attempts: AttemptList;
  readonly recoveries: Recoveries;
  readonly repeats: IdempotentCalls;
  readonly publisher: Publisher;
  readonly resender: Resender;
  readonly failed: FailedMessages;
  readonly order: MessageOrder;
  readonly paces: TenantPaces;
  /** Runs one call of each tenant at a time, so that many requests of one don't delay the others. */
  readonly turns: KeyedMutex;
  readonly rules: EndpointRules;
  readonly catalog: readonly CatalogEntry[];
  readonly formats: Formats;
  readonly examples: FormatExamples;
  readonly filteredBacklog: FilteredBacklog;
  readonly warnings: MistakeWarnings;
  readonly maxPerTenant: number;
  readonly disableAfterMs: number;
}

/** Runs the calls of one tenant. If they are `limited`, they run one at a time and count against its rate limits. */
export class TenantScope {
  constructor(
    readonly parts: TenantParts,
    readonly tenant: string,
    readonly limited: boolean,
    readonly origin: ChangeOrigin,
  ) {}

  /**
   * Reads one of the tenant's endpoints and runs `work` with it, both under the tenant's mutex.
   *
   * @throws WebhookNotFoundError
   */
  withEndpoint<T>(id: string, work: (endpoint: StoredEndpoint) => Promise<T>): Promise<T> {
    return this.runExclusive(async () => work(await this.parts.store.require(this.tenant, id)));
  }

  /** Updates one of the tenant's endpoints under the tenant's mutex. */
  updateEndpoint(id: string, change: Parameters<EndpointStore['update']>[2]): ReturnType<EndpointStore['update']> {
    return this.runExclusive(() => this.parts.store.update(this.tenant, id, change, this.origin));
  }

  /**
   * Reads one of the tenant's endpoints, which must be enabled.
   *
   * @throws WebhookNotFoundError, WebhookStateError
   */
  async requireEnabled(id: string): Promise<StoredEndpoint> {
    const endpoint = await this.parts.store.require(this.tenant, id);
    if (endpoint.row.status === 'enabled') return endpoint;
    throw new WebhookStateError('The endpoint is disabled. Enable it first.');
  }

  /** Runs `work` after the tenant's earlier calls have ended, or at once if this scope isn't `limited`. */
  runExclusive<T>(work: () => Promise<T>): Promise<T> {
    return this.limited ? this.parts.turns.run(this.tenant, work) : work();
  }

  /**
   * Runs `check`, and takes a permit from the tenant's rate limit if it passes. Returns the result of `check`.
   *
   * @throws WebhookLimitError
   */
  checkAndTakePermit<T>(action: LimitedAction, check: () => Promise<T>): Promise<T> {
    return this.limited ? this.parts.paces.take(this.tenant, action, check) : check();
  }

  /**
   * Takes a permit from the tenant's rate limit.
   *
   * @throws WebhookLimitError
   */
  takePermit(action: LimitedAction): Promise<void> {
    return this.checkAndTakePermit(action, () => Promise.resolve());
  }
}
