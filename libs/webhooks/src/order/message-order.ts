import { DeliveryNotFoundError, type DeliveryOperations, DeliveryStateError } from 'nest-deliveries';
import { asSkipped } from '../../../operations/src';
import { uuidIn } from '../../../options/src';
import type { CleanUpBatch } from '../../../queue/src';
import type { EndpointName } from '../endpoint/endpoint-store';
import { WebhookNotFoundError, WebhookStateError } from '../errors';
import { byIndexes } from '../message/batches';
import type { MessageAtEndpoint, MessageSummary } from '../message/message-views';
import type { TenantTables } from '../message/tenant-tables';
import { messageIdOf, uuidOf } from '../sign/values';
import { endOldFailuresSql, existsSql, placesSql } from '../message/order.sql';

/** Where a message stands in the order of an endpoint. */
interface MessagePosition {
  readonly message: string;
  readonly endpoint: string;
  readonly delivery: string;
  readonly is_skipped: boolean;
  /** The first message with the same ordering key, if this one waits for it. */
  readonly waits_for: string | null;
  /** How many messages wait behind this one. Null unless it is the first of its ordering key. */
  readonly blocks: number | null;
}

/** Shows which messages wait for which, and skips messages. */
export class MessageOrder {
  constructor(
    private readonly tables: TenantTables,
    private readonly operations: DeliveryOperations,
  ) {}

  /**
   * Adds `blocks`, `waitsFor` and `skipped` to each message's state at ordered endpoints.
   *
   * @param messages must belong to the tenant
   */
  async describe<M extends MessageSummary>(tenant: string, messages: readonly M[]): Promise<readonly M[]> {
    const open = messages.filter(
      ({ subject, endpoints }) => subject !== undefined && endpoints.some(({ state }) => state !== 'accepted'),
    );
    const places = await this.placesOf(
      tenant,
      open.map(({ id }) => uuidOf(id)),
    );
    if (places.length === 0) return messages;
    const byCopy = new Map(places.map((place) => [`${messageIdOf(place.message)} ${place.endpoint}`, place]));
    return messages.map((message) => ({
      ...message,
      endpoints: message.endpoints.map((at) => ({ ...at, ...shownOf(byCopy.get(`${message.id} ${at.endpointId}`)) })),
    }));
  }

  /**
   * Checks that a message doesn't wait for another one at an ordered endpoint.
   *
   * @throws WebhookStateError
   */
  async requireFirst(endpoint: EndpointName, messageId: string): Promise<void> {
    const first = (await this.placeOf(endpoint, messageId))?.waits_for;
    if (!first) return;
    throw new WebhookStateError(
      `The message waits for ${messageIdOf(first)}, which has the same subject. Resend or skip that one.`,
    );
  }

  /**
   * Cancels a message at an ordered endpoint, so that those behind it are sent.
   *
   * @throws WebhookNotFoundError, WebhookStateError
   */
  async skip(endpoint: EndpointName, messageId: string): Promise<void> {
    const { database, schema } = this.tables;
    const place = await this.placeOf(endpoint, messageId);
    if (place?.is_skipped) return;
    if (!place) {
      const found = await database.rows(existsSql(schema), [endpoint.tenant, uuidIn(messageId) ?? null]);
      throw found.length > 0 ? cannotSkip() : new WebhookNotFoundError(`message ${messageId}`);
    }
    try {
      // The actor isn't the tenant's name, which would stay in the audit trail after the tenant is erased.
      await this.operations.cancel(place.delivery, { actor: 'tenant', ...asSkipped });
    } catch (error) {
      if (!(error instanceof DeliveryStateError || error instanceof DeliveryNotFoundError)) throw error;
      const isCancelled = error instanceof DeliveryStateError && error.status === 'cancelled';
      if (!isCancelled) throw cannotSkip();
    }
  }

  private async placeOf({ id, tenant }: EndpointName, messageId: string): Promise<MessagePosition | undefined> {
    const message = uuidIn(messageId);
    const positions = await this.placesOf(tenant, message ? [message] : []);
    return positions.find(({ endpoint }) => endpoint === id);
  }

  private async placesOf(tenant: string, messages: readonly string[]): Promise<MessagePosition[]> {
    if (messages.length === 0) return [];
    const { database, schema } = this.tables;
    return database.rows<MessagePosition>(placesSql(schema), [tenant, messages]);
  }
}

const cannotSkip = (): WebhookStateError =>
  new WebhookStateError('Only a message that is sent in order, and that waits or has failed, can be skipped.');

/** Returns the fields that show tenants a message's position at an ordered endpoint. */
function shownOf(place: MessagePosition | undefined): Partial<MessageAtEndpoint> {
  if (place?.is_skipped) return { skipped: true };
  if (place?.waits_for) return { waitsFor: messageIdOf(place.waits_for), nextAttemptAt: undefined };
  return place?.blocks ? { blocks: place.blocks } : {};
}

/** How many old failures one clean-up transaction deletes. Each may have many deliveries behind it. */
const batchSize = 200;

/**
 * Returns the clean-up step that deletes old failed deliveries to ordered endpoints.
 *
 * @param retention returns how long the channel keeps failures, in ms
 */
export const cleanUpOfOrder =
  (schema: string, retention: () => number | 'manual'): CleanUpBatch =>
  async (run) => {
    const after = retention();
    if (after === 'manual') return false;
    await run(byIndexes);
    const [row] = await run<{ count: number }>(endOldFailuresSql(schema), [after, batchSize]);
    return row?.count === batchSize;
  };
