import { MAX, validate } from 'uuid';
import { parseUuid } from '../../../../options/src';
import {
  type ChannelDescriber,
  type Delivery,
  type DeliveryStatus,
  type FoundMessage,
  type MessageDescription,
  type MessageQuery,
  type QueueSeam,
  type ReceiverState,
  webhookErrors,
} from '../../../../queue/src';
import { openStoredMessage } from '../message/old-messages';
import { type Message, SealBrokenError, type WebhookKeyring } from '../../core/seal/keyring';
import { messageIdOf } from '../../core/sign/values';
import {
  findEndpointsSql,
  sealedEndpointsSql,
  findMessagesSql,
  messagesByIdSql,
  endpointNamesSql,
  endpointStatusSql,
  removedEndpointsSql,
} from './search.sql';

/** An endpoint's row with its content still encrypted. */
interface SealedEndpoint {
  readonly id: string;
  readonly tenant: string;
  readonly sealed: unknown;
}

/**
 * Returns the body that an endpoint gets, or undefined if its format fails.
 *
 * @throws SealBrokenError
 */
export type BodyInFormat = (
  endpoint: SealedEndpoint,
  message: Message & { readonly uuid: string },
) => string | undefined;

/** A message as operators' queries read it. The optional columns are only read for details and searches. */
interface MessageRow {
  readonly tenant: string;
  readonly id: string;
  readonly type: string;
  readonly subject: string | null;
  readonly key: string | null;
  readonly deliveries?: readonly string[];
  readonly outcomes?: Readonly<
    Record<string, readonly [lane: string, status: DeliveryStatus, error: string | null]>
  > | null;
  readonly body?: string;
}

/**
 * Describes and finds customers' webhooks for operators. It needs only the tables, so `npx nest-deliveries` uses it
 * too.
 *
 * @internal
 */
export class EndpointDescriber implements ChannelDescriber {
  /** The kinds of errors that mean that the endpoint is disabled or gone. */
  readonly disabledErrors: readonly string[] = [webhookErrors.endpointDisabled, webhookErrors.endpointDeleted, '410'];

  /** @param keyring decrypts bodies. Without it, descriptions have no body */
  constructor(
    private readonly tables: Pick<QueueSeam, 'schema' | 'database'>,
    private readonly keyring?: WebhookKeyring,
    readonly findByHost?: ChannelDescriber['findByHost'],
    private readonly bodyInFormat?: BodyInFormat,
  ) {}

  /** Describes the message of each delivery, with its body if `inDetail` is set. */
  async describe(
    deliveries: readonly Delivery[],
    { inDetail }: { readonly inDetail: boolean },
  ): Promise<(MessageDescription | undefined)[]> {
    const ids = deliveries.map(({ payload }): string | null => {
      const id: unknown = Object(payload).message;
      return validate(id) ? (id as string) : null;
    });
    const values = [deliveries.map(({ tenant }): unknown => tenant), ids];
    const rows = await this.tables.database.rows<MessageRow>(messagesByIdSql(this.tables.schema, inDetail), values);
    const byId = new Map(rows.map((row) => [row.id, row]));
    const endpoints = inDetail ? await this.sealedEndpoints(deliveries) : [];
    return deliveries.map(({ tenant, lane }, index) => {
      const id = ids[index];
      if (!id) return undefined;
      const row = byId.get(id);
      const endpoint = endpoints.find((candidate) => candidate.id === lane && candidate.tenant === tenant);
      return row
        ? { ...toFoundMessage(row), body: this.decryptBody(row, endpoint) }
        : { id: messageIdOf(id), customer: tenant };
    });
  }

  /** Finds the newest messages whose id, subject, key, type or tenant is the search text. */
  async find({ text, customer, before, limit }: MessageQuery): Promise<FoundMessage[]> {
    const values = { text, textAsId: parseUuid(text) ?? null, tenant: customer ?? null, before: before ?? MAX, limit };
    const rows: MessageRow[] = await this.tables.database.rows(findMessagesSql, values);
    return rows.map(toFoundMessage);
  }

  /** Finds endpoints by their name, their tenant, or the start of their tenant. */
  findReceivers(text: string, limit: number): Promise<{ lane: string; isExact: boolean }[]> {
    // A name is "tenant: description (id)", so the tenant may end before any of these separators.
    const tenants = [text, ...Array.from(text.matchAll(/: | \(/g), ({ index }) => text.slice(0, index))];
    return this.tables.database.rows(findEndpointsSql, { text, tenants, limit });
  }

  async receiverNames(lanes: readonly string[]): Promise<Map<string, string>> {
    const ids = lanes.filter((lane) => validate(lane));
    const rows = await this.tables.database.rows<{ id: string; name: string }>(endpointNamesSql(this.tables.schema), [
      ids,
    ]);
    return new Map(rows.map(({ id, name }) => [id, name]));
  }

  /** Returns the lanes whose endpoints no longer exist. */
  async removedReceivers(lanes: readonly string[]): Promise<string[]> {
    const ids = lanes.filter((lane) => validate(lane));
    const rows = await this.tables.database.rows<{ id: string }>(removedEndpointsSql(this.tables.schema), [ids]);
    return rows.map(({ id }) => id);
  }

  async receiverState(lane: string): Promise<ReceiverState | undefined> {
    if (!validate(lane)) return undefined;
    const [row] = await this.tables.database.rows<{ status: ReceiverState }>(endpointStatusSql(this.tables.schema), [
      lane,
    ]);
    return row?.status ?? 'removed';
  }

  /** Reads the endpoints of the deliveries, unless the application has no formats. */
  private async sealedEndpoints(deliveries: readonly Delivery[]): Promise<SealedEndpoint[]> {
    if (!this.bodyInFormat) return [];
    const ids = deliveries.map(({ lane }) => lane).filter((lane) => validate(lane));
    return this.tables.database.rows<SealedEndpoint>(sealedEndpointsSql(this.tables.schema), [ids]);
  }

  /** Returns the body that the endpoint gets, or the stored one if its format fails. Null if it can't be decrypted. */
  private decryptBody({ body, ...row }: MessageRow, endpoint: SealedEndpoint | undefined): Buffer | null | undefined {
    if (body === undefined) return undefined;
    if (!this.keyring) return null;
    try {
      const message = { ...openStoredMessage(this.keyring, { ...row, body }), uuid: row.id };
      const text = endpoint && this.bodyInFormat?.(endpoint, message);
      return text === undefined ? message.body : Buffer.from(text);
    } catch (error) {
      if (error instanceof SealBrokenError) return null;
      throw error;
    }
  }
}

const toFoundMessage = ({ tenant, id, type, subject, key, deliveries = [], outcomes }: MessageRow): FoundMessage => ({
  id: messageIdOf(id),
  title: type || null,
  subject,
  key,
  customer: tenant,
  deliveryIds: deliveries,
  // A delivery that was deleted while it waited has never been sent.
  deleted: Object.entries(outcomes ?? {}).map(([delivery, [lane, status, lastError]]) => ({
    id: delivery,
    lane,
    status: status === 'pending' ? 'cancelled' : status,
    lastError,
  })),
});
