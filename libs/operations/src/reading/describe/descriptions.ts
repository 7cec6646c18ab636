import { Injectable } from '@nestjs/common';
import { DeliveriesLogger } from '../../../../options/src';
import {
  ChannelRegistry,
  codeOf,
  type Delivery,
  type FoundMessage,
  handlerTenantOf,
  priorityOf,
  hasHandlers,
  hasLatestOnlyKey,
  inOwnContext,
  isScheduled,
  lastFailureSql,
  type MessageDescription,
  isHandlerChannelSql,
  OwnDatabase,
  Queue,
  queuedEmailLabelSql,
  queuedEmailType,
  eventDestination,
  queuedEmailHandler,
  replacedBySql,
} from '../../../../queue/src';
import { withTimeout } from '../../../../utils/src';
import { isUuid } from '../../core/conditions';
import { shownChannelSql } from '../../core/sql/incoming.sql';
import { type StoredSubject, subjectSql } from '../../core/sql/subject.sql';
import { type DeliveryDetail, type DeliverySummary, handlerOf, summaryColumns } from '../../core/views';
import { ReceiverNames } from './receiver-names';
import { toContentAndBody } from './body';
import type { MessageDelivery, MessageView } from '../../core/messages';
import { type LateSuccess, readLateSuccesses, type WaitedDelivery } from './late-successes';
import { previewPayload } from './payload-preview';

/** How long a channel may take to describe deliveries. After that, they are shown without its descriptions. */
const describeTimeoutMs = 2_000;
/** The maximum number of deliveries that are shown as one message. An event with more is a broadcast. */
const maxDeliveriesPerMessage = 100;
/** How many large payloads are loaded at once for a channel's `describe`. Each may have 256 KiB. */
const maxLargePayloads = 50;

/** An SQL expression for the status code of the last failure of the delivery `d`, if it is pending or failed. */
const statusCodeSql = (
  schema: string,
): string => `CASE WHEN d.status IN ('pending', 'failed') AND d.last_error IS NOT NULL
  THEN (${lastFailureSql(schema, "a.details->'statusCode'")}) END`;

/** SQL condition: the payload of the delivery `d` is stored outside its row, so it would cost further reads. */
const hasLargePayloadSql = 'pg_column_size(d.payload) > 2000';

/** The optional columns to read for the description of a delivery. */
interface ExtraColumns {
  readonly withSubjects?: boolean;
  readonly withStatusCodes?: boolean;
  readonly withPayloads?: boolean;
}

/**
 * Selects the stored data from which deliveries are described. It omits the event type of a delivery that was enqueued
 * directly, because that type says nothing, and large payloads.
 *
 * $1 ids · $2 channels that describe their deliveries
 */
const sourcesSql = (schema: string, { withSubjects = true, withStatusCodes, withPayloads }: ExtraColumns): string => `
SELECT d.id,
       d.channel,
       d.lane,
       d.tenant,
       CASE WHEN channel.is_described THEN d.recipient END AS recipient,
       ${hasLargePayloadSql} AS "hasLargePayload",
       CASE WHEN ${hasLargePayloadSql} THEN NULL
            WHEN channel.is_described OR ${withPayloads ? isHandlerChannelSql('d.channel') : 'false'}
            THEN d.payload END AS payload,
       (SELECT nullif(e.type, 'delivery_enqueued') FROM ${schema}.events e WHERE e.id = d.event_id) AS type,
       CASE WHEN d.destination || '' = '${eventDestination(queuedEmailHandler, queuedEmailType)}'
            THEN ${queuedEmailLabelSql('d.payload')} END AS label,
       ${withSubjects ? subjectSql(schema) : 'NULL'} AS subject,
       ${withStatusCodes ? statusCodeSql(schema) : 'NULL'} AS "statusCode"
  FROM ${schema}.deliveries d
 CROSS JOIN LATERAL (SELECT ${shownChannelSql('d.channel')} = ANY ($2::text[]) AS is_described) channel
 WHERE d.id = ANY ($1::uuid[])`;

/** Selects the payloads of deliveries. $1 ids */
const payloadsSql = (schema: string): string =>
  `SELECT d.id, d.payload FROM ${schema}.deliveries d WHERE d.id = ANY ($1::uuid[])`;

/** Selects the ids of an event's deliveries, unless they were enqueued directly or are a broadcast. $1 event */
const eventDeliveryIdsSql = (schema: string): string => `
SELECT to_jsonb(e.delivery_ids) AS ids FROM ${schema}.events e
 WHERE e.id = $1 AND e.type <> 'delivery_enqueued' AND cardinality(e.delivery_ids) <= ${maxDeliveriesPerMessage}`;

/** Selects the summary of each delivery, and whether it is scheduled for later. $1 ids */
const statesSql = (schema: string): string =>
  `
SELECT ${summaryColumns}, ${isScheduled} AS "isScheduled", d.waiting_since AS "waitingSince"
  FROM ${schema}.deliveries d WHERE d.id = ANY ($1::uuid[])`;

/** Selects for each delivery the newer one that replaces it under `latestOnly`. $1 ids */
const replacementsSql = (schema: string): string =>
  `SELECT d.id, ${replacedBySql(schema)} AS newer FROM ${schema}.deliveries d WHERE d.id = ANY ($1::uuid[])`;

/** The stored state of a delivery, as the view of its message needs it. */
interface StateRow extends WaitedDelivery {
  readonly isScheduled: boolean;
  replacedBy?: string | null;
}

/** The stored data from which a delivery is described. */
interface SourceRow {
  readonly id: string;
  readonly channel: string;
  readonly lane: string;
  readonly tenant: string;
  readonly recipient: unknown;
  readonly hasLargePayload: boolean;
  readonly type: string | null;
  readonly label: string | null;
  readonly subject: StoredSubject | null;
  readonly statusCode: number | null;
  /** Null if it is large, or if nothing needs it. */
  readonly payload: unknown;
}

/** A delivery in a table of the dashboard. */
export interface DeliveryRow extends DeliverySummary {
  /** The status code of the delivery's last error. */
  readonly statusCode?: number | null;
  /** The beginning of a handler's payload. */
  readonly preview?: string | undefined;
  readonly priority?: number | undefined;
}

/** A message and the channel that found it. */
export interface ChannelMessage extends FoundMessage, Pick<MessageView, 'label'> {
  readonly channel: string;
}

/**
 * Returns the id of a found message's first delivery, by which searches and stories (timelines) order and page
 * messages.
 */
export const firstDeliveryId = ({ deliveryIds }: ChannelMessage): string => deliveryIds[0]!;

/** Adds to deliveries what only their channels know, such as titles, subjects, customers and the names of receivers. */
@Injectable()
export class Descriptions {
  private readonly logger = new DeliveriesLogger();
  /** The channels whose `describe` threw last time. Only the first of several errors in a row is logged. */
  private readonly failingChannels = new Set<string>();

  constructor(
    private readonly database: OwnDatabase,
    private readonly channels: ChannelRegistry,
    private readonly names: ReceiverNames,
    private readonly queue: Queue,
  ) {}

  /**
   * Returns the description of each delivery, by its id.
   *
   * @param options.withSubjects false skips the stored subjects, and keeps only those that channels describe
   */
  async describeAll(
    deliveries: readonly DeliverySummary[],
    { inDetail = false, withSubjects = true } = {},
  ): Promise<Map<string, MessageDescription>> {
    return (await this.read(deliveries, { withSubjects }, inDetail)).found;
  }

  /**
   * Describes deliveries for a table of the dashboard. Besides what {@link summaries} adds, the same statement reads
   * what tells similar deliveries apart: status code, payload preview and priority.
   */
  async rows(deliveries: readonly DeliverySummary[], canSeePayload: boolean): Promise<DeliveryRow[]> {
    const extras = { withStatusCodes: true, withPayloads: canSeePayload };
    const [{ found, sources }] = await Promise.all([this.read(deliveries, extras), this.names.of(deliveries)]);
    return deliveries.map((delivery) => {
      const { statusCode = null, payload, tenant = null } = sources.get(delivery.id) ?? {};
      const preview = canSeePayload && hasHandlers(delivery.channel) ? previewPayload(payload) : undefined;
      const priority = priorityOf(delivery.channel, delivery.lane, tenant);
      return { ...this.withLabels(delivery, found.get(delivery.id)), statusCode, preview, priority };
    });
  }

  /** Reads the stored data of deliveries (`sources`), and merges it with their channels' descriptions (`found`). */
  private async read(
    deliveries: readonly DeliverySummary[],
    extras: ExtraColumns,
    inDetail = false,
  ): Promise<{ found: Map<string, MessageDescription>; sources: Map<string, SourceRow> }> {
    if (deliveries.length === 0) return { found: new Map(), sources: new Map() };
    const channels = [...new Set(deliveries.map(({ channel }) => channel))];
    const describing = channels.filter((channel) => this.channels.getDescriber(channel)?.describe !== undefined);
    const rows = await this.database.rows<SourceRow>(sourcesSql(this.queue.schema, extras), [
      deliveries.map(({ id }) => id),
      describing,
    ]);
    const sources = new Map(rows.map((row) => [row.id, row]));
    const found = new Map<string, MessageDescription>(rows.map((row) => [row.id, mergeDescription(row)]));
    await Promise.all(
      describing.map(async (channel) => {
        const stored = deliveries.flatMap((summary) => {
          const source = summary.channel === channel ? sources.get(summary.id) : undefined;
          return source ? [toDelivery(summary, source)] : [];
        });
        for await (const part of this.withLargePayloads(channel, stored, sources)) {
          const described = await this.callDescribe(channel, part, inDetail);
          for (const [index, { id }] of part.entries()) {
            found.set(id, mergeDescription(sources.get(id)!, described[index]));
          }
        }
      }),
    );
    return { found, sources };
  }

  /**
   * Yields the deliveries of a channel as its `describe` needs them. If that may read their large payloads, they are
   * loaded for a part of the deliveries at a time.
   */
  private async *withLargePayloads(
    channel: string,
    deliveries: readonly Delivery[],
    sources: ReadonlyMap<string, SourceRow>,
  ): AsyncGenerator<readonly Delivery[]> {
    const isLarge = ({ id }: Delivery): boolean => sources.get(id)!.hasLargePayload;
    if (this.channels.getDescriber(channel)!.isIndexed || !deliveries.some(isLarge)) return yield deliveries;
    for (let start = 0; start < deliveries.length; start += maxLargePayloads) {
      const part = deliveries.slice(start, start + maxLargePayloads);
      const ids = part.map(({ id }) => id);
      const rows = await this.database.rows<{ id: string; payload: unknown }>(payloadsSql(this.queue.schema), [ids]);
      const payloads = new Map(rows.map(({ id, payload }) => [id, payload]));
      yield part.filter(({ id }) => payloads.has(id)).map((each) => ({ ...each, payload: payloads.get(each.id) }));
    }
  }

  /** Adds the handler, title, subject, customer and receiver name to each delivery of a list. */
  async summaries(deliveries: readonly DeliverySummary[]): Promise<DeliverySummary[]> {
    const [described] = await Promise.all([this.describeAll(deliveries), this.names.of(deliveries)]);
    return deliveries.map((delivery) => this.withLabels(delivery, described.get(delivery.id)));
  }

  /** Adds to one delivery its description, its content and the message that it belongs to. */
  async detail(delivery: DeliveryDetail): Promise<DeliveryDetail> {
    const { id, channel, eventId } = delivery;
    const { found, sources } = await this.read([delivery], {}, true);
    const described = found.get(id) ?? {};
    const source = sources.get(id);
    const priority = source && priorityOf(source.channel, source.lane, source.tenant);
    const siblings = described.deliveryIds ?? (await this.readEventDeliveryIds(eventId));
    const deliveryIds = siblings.includes(id) ? siblings : [...siblings, id];
    const [message] = await this.messages([{ id, ...described, channel, deliveryIds }]);
    return {
      ...this.withLabels(delivery, described),
      ...toContentAndBody(described),
      ...(priority && { priority }),
      message: message ?? null,
    };
  }

  /** Reads the state of each delivery of these messages. */
  async messages(messages: readonly ChannelMessage[]): Promise<MessageView[]> {
    if (messages.length === 0) return [];
    const stored = await this.readStates(messages.flatMap(({ deliveryIds }) => deliveryIds.filter(isUuid)));
    const late = await readLateSuccesses(this.database, this.queue.schema, [...stored.values()]);
    const withStates = messages.map((message) => ({
      ...message,
      states: collectDeliveryStates(message, stored, late),
    }));
    await this.names.of(withStates.flatMap(({ states }) => states));
    return withStates.map(
      ({ channel, id, title, label, subject, key, customer, deliveryIds: [first = ''], states }) => ({
        channel,
        id: id ?? first,
        title: title ?? null,
        ...(label !== undefined && { label }),
        subject: subject ?? null,
        key: key ?? null,
        customer: customer ?? null,
        createdAt: stored.get(first)?.createdAt ?? uuidTimestamp(first),
        deliveries: this.sortByReceiver(states),
      }),
    );
  }

  /** Reads the states of the deliveries with these ids, by id. Deleted deliveries are missing from the result. */
  async readStates(ids: readonly string[]): Promise<Map<string, StateRow>> {
    const rows = await this.database.rows<StateRow>(statesSql(this.queue.schema), [ids]);
    const byId = new Map(rows.map((row) => [row.id, row]));
    const keyed = rows.filter(hasLatestOnlyKey).map(({ id }) => id);
    if (keyed.length === 0) return byId;
    const found = await this.database.rows<{ id: string; newer: string | null }>(replacementsSql(this.queue.schema), [
      keyed,
    ]);
    for (const { id, newer } of found) byId.get(id)!.replacedBy = newer;
    return byId;
  }

  /**
   * Sorts a message's deliveries by the name of their receiver, and marks the latest one of each receiver.
   *
   * @param states oldest first
   */
  private sortByReceiver(states: readonly DeliveryState[]): MessageDelivery[] {
    const seen = new Set<string>();
    const newestFirst = states.toReversed().map(({ channel, lane, ...state }) => {
      const receiverKey = JSON.stringify([channel, lane, lane === null && state.destination]);
      const isLatest = !seen.has(receiverKey);
      seen.add(receiverKey);
      return { ...state, receiver: this.names.named({ channel, lane }), isLatest };
    });
    return newestFirst.toSorted((a, b) => a.receiver.name.localeCompare(b.receiver.name, 'en'));
  }

  /** Returns a copy of a delivery with its handler, title, subject, customer and receiver name. */
  private withLabels<T extends DeliverySummary>(
    delivery: T,
    described: MessageDescription & Pick<MessageView, 'label'> = {},
  ): T {
    const { label, title = null, subject = null, customer = null } = described;
    return {
      ...delivery,
      handler: handlerOf(delivery) ?? null,
      title,
      ...(label !== undefined && { label }),
      subject,
      customer,
      receiverName: this.names.named(delivery).name,
    };
  }

  private async readEventDeliveryIds(event: string): Promise<readonly string[]> {
    const [row] = await this.database.rows<{ ids: string[] }>(eventDeliveryIdsSql(this.queue.schema), [event]);
    return row?.ids ?? [];
  }

  /**
   * Calls a channel's `describe`. Returns no descriptions if it throws or times out, because a failing channel must not
   * hide its deliveries from operators.
   */
  private async callDescribe(
    channel: string,
    deliveries: readonly Delivery[],
    inDetail: boolean,
  ): Promise<readonly (MessageDescription | undefined)[]> {
    let described: readonly (MessageDescription | undefined)[] = [];
    const load = async (): Promise<void> => {
      try {
        const describer = this.channels.getDescriber(channel)!;
        described = [...(await inOwnContext(async () => describer.describe!(deliveries, { inDetail })))];
        this.failingChannels.delete(channel);
      } catch (error) {
        if (this.failingChannels.has(channel)) return;
        this.failingChannels.add(channel);
        this.logger.warn(`describe of channel "${channel}" threw ${codeOf(error)}, so operators see no descriptions.`);
      }
    };
    await withTimeout(describeTimeoutMs, load());
    return described;
  }
}

/**
 * Fills the gaps in a channel's description from the stored data. A recorded subject takes precedence over the
 * channel's, and the channel's over one that is inherited from a cause.
 */
function mergeDescription(
  { channel, lane, tenant, type, label, subject }: SourceRow,
  described: MessageDescription = {},
): MessageDescription {
  const recordedSubject = subject?.isOwn ? subject.name : undefined;
  const customer = handlerTenantOf(channel, lane, tenant);
  return {
    ...(customer !== undefined && { customer }),
    ...(label !== null && { label }),
    ...described,
    title: described.title ?? type,
    subject: recordedSubject ?? described.subject ?? subject?.name ?? null,
  };
}

/** Builds the `Delivery` that a channel's `describe` receives. */
function toDelivery(summary: DeliverySummary, { tenant, payload, recipient }: SourceRow): Delivery {
  const { id, eventId, channel, destination, lane, orderingKey, createdAt, retriedAt, deadline } = summary;
  const stored = { id, eventId, channel, destination, lane, orderingKey, createdAt, retriedAt, deadline };
  return { ...stored, tenant: tenant || null, payload, recipient };
}

/** The state of one delivery of a message, before its receiver is named. */
interface DeliveryState extends Omit<MessageDelivery, 'receiver' | 'isLatest'> {
  readonly channel: string;
  readonly lane: string | null;
}

/** Returns the state of each delivery of a message. For a deleted one, it uses the outcome that the channel kept. */
function collectDeliveryStates(
  { channel, deliveryIds, deleted = [] }: ChannelMessage,
  stored: Map<string, StateRow>,
  late: ReadonlyMap<string, LateSuccess>,
): DeliveryState[] {
  const outcomes = new Map(deleted.map((delivery) => [delivery.id, delivery]));
  return deliveryIds.flatMap((id): DeliveryState[] => {
    const row = stored.get(id);
    if (row) return [{ ...toDeliveryState(row), ...late.get(id) }];
    const outcome = outcomes.get(id);
    const unknown = { destination: null, inFlight: false, attempts: null, nextAttemptAt: null, settledAt: null };
    return outcome ? [{ ...outcome, ...unknown, channel, isDeleted: true }] : [];
  });
}

function toDeliveryState(row: StateRow): DeliveryState {
  const { id, channel, lane, destination, status, inFlight, attempts, lastError, settledAt, replacedBy = null } = row;
  const nextAttemptAt = status === 'pending' && !inFlight && replacedBy === null ? row.dueAt : null;
  return {
    id,
    channel,
    lane,
    destination,
    status,
    inFlight,
    attempts,
    lastError,
    nextAttemptAt,
    settledAt,
    isDeleted: false,
    ...(row.isScheduled && nextAttemptAt && { scheduledFor: nextAttemptAt }),
    ...(replacedBy !== null && { replacedBy }),
  };
}

/** The time in a UUID of version 7: its first 48 bits, in ms since 1970. */
const uuidTimestamp = (id: string): Date => new Date(parseInt(id.slice(0, 8) + id.slice(9, 13), 16) || 0);
