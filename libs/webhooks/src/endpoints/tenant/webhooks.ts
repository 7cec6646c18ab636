import type { Transaction } from '../../../../deliveries/src';
import type { Catalog, Message } from '../catalog/event-type';
import { type OpenApiWebhooks, buildOpenApiWebhooks } from '../catalog/open-api';
import type { CatalogEntry } from '../catalog/read-catalog';
import type { ChangeOrigin } from '../endpoint/endpoint-events';
import { forgetTenant } from '../message/forget';
import type { Published } from '../publish/message-store';
import type { TenantTables } from '../message/tenant-tables';
import { readOrigin } from './change-origin';
import type { TenantParts } from './tenant-scope';
import { TenantWebhooks } from './tenant-webhooks';
import { checkTenant } from '../../core/sign/values';

/** The options of `Webhooks.of`. An application's declaration files couldn't name an interface that isn't exported. */
type TenantOptions = {
  readonly limited?: boolean;
  /** Who makes the changes, such as the id of a user. The events about endpoints have it. */
  readonly actor?: string | number | bigint | null | undefined;
  /** @internal */
  readonly via?: ChangeOrigin['via'];
};

/**
 * Sends webhooks to the endpoints of your customers. Inject it with the type of your catalogue: `Webhooks<typeof
 * eventTypes>`.
 */
export class Webhooks<C extends Catalog> {
  constructor(
    private readonly tables: TenantTables,
    /** @internal */
    readonly parts: TenantParts,
  ) {}

  /** The event types, in the order of the option `eventTypes`. */
  get catalog(): readonly CatalogEntry[] {
    return this.parts.catalog;
  }

  /** The maximum number of endpoints per tenant, from the option `endpoints.maxPerTenant`. */
  get maxPerTenant(): number {
    return this.parts.maxPerTenant;
  }

  /**
   * Publishes up to 10,000 messages in one round trip, for any tenants. If one of them is refused, none is stored.
   *
   * @returns a result for each message, in the same order
   */
  publish(tx: Transaction, messages: readonly Message<C, string | number | bigint>[]): Promise<Published[]>;
  /**
   * Sends a message to each of the tenant's endpoints that subscribe to its type. It is recorded in your transaction,
   * and sent after the commit.
   *
   * @throws WebhookInputError; WebhookKeyError if the key was used for another message; TransactionRequiredError. The
   *   transaction stays usable
   */
  publish(tx: Transaction, message: Message<C, string | number | bigint>): Promise<Published>;
  publish(
    tx: Transaction,
    given: Message<C, string | number | bigint> | readonly Message<C, string | number | bigint>[],
  ): Promise<Published | Published[]> {
    return this.parts.publisher.publish(tx, given);
  }

  /**
   * Manages the endpoints and messages of one tenant. Your application must check that the caller may act for it.
   *
   * For requests of customers, set `limited`. It allows 30 changes of endpoints, 10 tests and 60 resends per minute.
   * Further calls throw `WebhookLimitError` (429).
   *
   * @throws WebhookInputError
   */
  of(tenant: string | number | bigint, { limited = false, actor, via = 'code' }: TenantOptions = {}): TenantWebhooks {
    return new TenantWebhooks(this.parts, checkTenant(tenant), limited, readOrigin(via, actor));
  }

  /** Deletes a tenant's endpoints, messages and attempts, and the events about them. Stop publishing for it first. */
  forget(tenant: string | number | bigint): Promise<void> {
    return forgetTenant(this.tables, checkTenant(tenant));
  }

  /** The catalogue as the `webhooks` of an OpenAPI 3.1 document. */
  openApi(): OpenApiWebhooks {
    return buildOpenApiWebhooks(this.parts.catalog, (type) => this.parts.examples.exampleRequest(type));
  }
}
