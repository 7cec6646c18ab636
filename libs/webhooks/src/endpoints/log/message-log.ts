import { NIL } from 'uuid';
import { parseUuid } from '../../../../options/src';
import { NamedSql, webhookErrors } from '../../../../queue/src';
import { subscribesSql } from '../catalog/subscription';
import { needsSubscriptionSql } from '../message/missed.sql';
import { isBlockingSql } from '../message/order.sql';
import { read } from '../../core/read';
import { WebhookInputError, WebhookNotFoundError } from '../../core/errors';
import type { WebhookKeyring } from '../../core/seal/keyring';
import { kindPattern, messageIdOf, messageIdPattern, timeOfUuid, uuidOf } from '../../core/sign/values';
import { type AttemptDetails, attemptJsonSql, type AttemptJson } from './attempt-details';
import { parseBytea, tryOpenBody } from '../message/body';
import { checkKeyOrSubject } from '../publish/check-message';
import { findMessages, type SearchTerms } from './message-search';
import type { TenantTables } from '../message/tenant-tables';
import type { MessageDetail, MessageFilter, MessageState, MessageSummary, WebhookPage } from '../message/message-views';

/**
 * How many messages one page scans at most if a filter may not match them. A state that never occurs would otherwise
 * scan the whole table.
 */
const maxScannedMessages = 1_000;

/**
 * Selects the state of the message `m` at each endpoint, also at removed ones. It is accepted if any delivery was, and
 * otherwise has the state of its newest delivery. When a delivery is deleted, a trigger stores its outcome with the
 * message. The log of attempts may have gaps, so it only decides for deliveries that were deleted before the trigger
 * existed.
 */
const endpointStatesSql = (schema: string): string => `
  SELECT coalesce(jsonb_agg(jsonb_build_object(
           'endpointId', coalesce(e.id::text, d.lane),
           'dueAt', d.due_at,
           'isFiltered', d.status = 'cancelled' AND d.last_error = '${webhookErrors.filtered}',
           'isRemoved', e.id IS NULL,
           'isUnsubscribed', s.is_unsubscribed,
           'state', CASE WHEN d.was_accepted OR a.status BETWEEN 200 AND 299 THEN 'accepted'
                         WHEN e.id IS NULL OR s.is_unsubscribed THEN 'not_sent'
                         WHEN d.status = 'pending' THEN 'waiting'
                         WHEN d.last_error = 'test_failed' THEN 'failed'
                         WHEN d.status = 'cancelled' THEN 'not_sent'
                         ELSE 'failed' END) ORDER BY e.id, d.lane), '[]') AS endpoints
    FROM own e
    FULL JOIN (SELECT DISTINCT ON (d.lane) d.lane, d.status, d.last_error, d.needs_subscription,
                      bool_or(d.status = 'succeeded') OVER (PARTITION BY d.lane) AS was_accepted,
                      CASE WHEN d.status = 'pending' THEN d.due_at END AS due_at
                 FROM (SELECT d.id, d.lane, d.status, d.last_error, d.due_at,
                              ${needsSubscriptionSql} AS needs_subscription
                         FROM ${schema}.deliveries d
                        WHERE d.id = ANY (m.deliveries)
                        UNION ALL
                       SELECT o.key::uuid, o.value->>0, replace(o.value->>1, 'pending', 'cancelled'), o.value->>2,
                              NULL, o.value->>2 IS DISTINCT FROM 'test_failed'
                         FROM jsonb_each(m.outcomes) o) d
                ORDER BY d.lane, d.id DESC) d ON d.lane = e.id::text
   CROSS JOIN LATERAL (SELECT NOT d.was_accepted AND d.needs_subscription
                              AND NOT ${subscribesSql('m.type')} AS is_unsubscribed) s
    LEFT JOIN LATERAL (SELECT a.status, a.started_at
                         FROM ${schema}.webhook_attempts a
                        WHERE d.status IS NULL AND a.endpoint_id = e.id AND a.message_id = m.id
                        ORDER BY a.started_at DESC
                        LIMIT 1) a ON true
   WHERE (d.status IS NOT NULL OR a.started_at IS NOT NULL)
     AND (e.id IS NOT NULL OR $endpoint::uuid IS NULL)`;

/** Defines the CTE `own`, with the endpoints of `$tenant`. `$endpoint` is one of them, or null for all. */
const tenantEndpointsCteSql = (schema: string): string => `
own AS MATERIALIZED (
  SELECT e.id, e.event_types
    FROM ${schema}.webhook_endpoints e
   WHERE e.tenant = $tenant
     AND ($endpoint::uuid IS NULL OR e.id = $endpoint)
)`;

/**
 * Builds the SQL that lists a tenant's messages with their states, newest first, from the id `$first` and before
 * `$last`. `$states` is JSON that the states must contain. A filter that is null is ignored.
 *
 * @param extraCondition a further condition on `m`
 */
const buildListMessagesSql = (schema: string, extraCondition = 'true'): string => `
WITH ${tenantEndpointsCteSql(schema)}
SELECT m.id, m.type, m.subject, m.key, states.endpoints
  FROM (SELECT *
          FROM ${schema}.webhook_messages m
         WHERE m.tenant = $tenant
           AND m.id < $last::uuid
           AND m.id >= $first::uuid
           AND ($subject::text IS NULL OR m.subject = $subject)
           AND ($ids::uuid[] IS NULL OR m.id = ANY ($ids))
           AND ${extraCondition}
         ORDER BY m.id DESC
         LIMIT $scanLimit) m
 CROSS JOIN LATERAL (${endpointStatesSql(schema)}) states
 WHERE ($type::text IS NULL OR m.type = $type)
   AND ($states::jsonb IS NULL OR states.endpoints @> $states)
   AND ($endpoint::uuid IS NULL OR states.endpoints <> '[]')
 ORDER BY m.id DESC
 LIMIT $limit`;

/** Lists a tenant's messages; see {@link buildListMessagesSql}. */
const listMessagesSql = new NamedSql(
  ['tenant', 'endpoint', 'last', 'first', 'scanLimit', 'type', 'states', 'limit', 'subject', 'ids'],
  buildListMessagesSql,
);

/** Lists the messages that block others in their ordering key. */
const listBlockingMessagesSql = new NamedSql(listMessagesSql.parameters, (schema) =>
  buildListMessagesSql(schema, isBlockingSql(schema)),
);

/** Finds the last message that {@link listMessagesSql} scanned, if there may be more. */
const lastScannedSql = new NamedSql(
  ['tenant', 'last', 'first', 'scanLimit', 'subject'],
  (schema) => `
SELECT m.id
  FROM ${schema}.webhook_messages m
 WHERE m.tenant = $tenant
   AND m.id < $last::uuid
   AND m.id >= $first::uuid
   AND ($subject::text IS NULL OR m.subject = $subject)
 ORDER BY m.id DESC
OFFSET $scanLimit::integer - 1
 LIMIT 1`,
);

/** Reads one message with its body, states and attempts. */
const messageDetailSql = new NamedSql(
  ['tenant', 'endpoint', 'id'],
  (schema) => `
WITH ${tenantEndpointsCteSql(schema)}
SELECT m.id, m.type, m.subject, m.key, m.body, states.endpoints,
       (SELECT coalesce(jsonb_object_agg(e.id, attempts.list), '{}')
          FROM own e
         CROSS JOIN LATERAL (
            SELECT jsonb_agg(${attemptJsonSql} ORDER BY a.started_at DESC) AS list
              FROM (SELECT *
                      FROM ${schema}.webhook_attempts a
                     WHERE a.endpoint_id = e.id
                       AND a.message_id = m.id
                     ORDER BY a.started_at DESC
                     LIMIT 100) a) attempts
         WHERE attempts.list IS NOT NULL) AS attempts
  FROM ${schema}.webhook_messages m
 CROSS JOIN LATERAL (${endpointStatesSql(schema)}) states
 WHERE m.tenant = $tenant
   AND m.id = $id`,
);

/** A listed message, with its state at each endpoint. */
interface MessageRow {
  readonly id: string;
  readonly type: string;
  readonly subject: string | null;
  readonly key: string | null;
  readonly endpoints: readonly {
    readonly endpointId: string;
    readonly state: MessageState;
    readonly dueAt: string | null;
    readonly isFiltered: boolean | null;
    readonly isRemoved: boolean;
    readonly isUnsubscribed: boolean | null;
  }[];
}

/** A message with its sealed body, and its attempts by endpoint id. */
interface MessageDetailRow extends MessageRow {
  readonly body: string;
  readonly attempts: Readonly<Record<string, readonly AttemptJson[]>>;
}

function toMessageSummary({ id, type, subject, key, endpoints }: MessageRow): MessageSummary {
  const removedIn = (wanted: MessageState): string[] =>
    endpoints.filter(({ isRemoved, state }) => isRemoved && state === wanted).map(({ endpointId }) => endpointId);
  const notSentToRemoved = removedIn('not_sent');
  const acceptedByRemoved = removedIn('accepted');
  return {
    id: messageIdOf(id),
    type,
    subject: subject ?? undefined,
    key: key ?? undefined,
    createdAt: timeOfUuid(id),
    endpoints: endpoints
      .filter(({ isRemoved }) => !isRemoved)
      .map(({ endpointId, state, dueAt, isFiltered, isUnsubscribed }) => ({
        endpointId,
        state,
        nextAttemptAt: dueAt === null || isUnsubscribed ? undefined : new Date(dueAt),
        ...(isFiltered && { filtered: true }),
        ...(isUnsubscribed && { unsubscribed: true }),
      })),
    ...(notSentToRemoved.length > 0 && { notSentToRemoved }),
    ...(acceptedByRemoved.length > 0 && { acceptedByRemoved }),
  };
}

/** The values that the `state` filter of the message list accepts. */
export const filterableStates = ['waiting', 'accepted', 'failed', 'not_sent', 'blocking'] as const;

/** A UUID that is greater than every message id, for lists without an upper bound. */
const maxUuid = 'ffffffff-ffff-ffff-ffff-ffffffffffff';

/** Returns the smallest UUID of version 7 of a time, as a bound for message ids. Without a time, returns `fallback`. */
export function smallestUuidAt(time: Date | undefined, fallback: string): string {
  if (time === undefined) return fallback;
  const hex = Math.max(0, time.getTime()).toString(16).padStart(12, '0');
  return `${hex.slice(0, 8)}-${hex.slice(8)}-7000-8000-000000000000`;
}

/** Reads the messages of a tenant. */
export class MessageLog {
  constructor(
    private readonly tables: TenantTables,
    private readonly keyring: WebhookKeyring,
    private readonly details: AttemptDetails,
  ) {}

  /**
   * Returns a page of a tenant's messages, newest first.
   *
   * @param endpoint must belong to the tenant
   * @throws WebhookInputError
   */
  async list(
    tenant: string,
    endpoint: string | undefined,
    filter: MessageFilter,
    search: SearchTerms | undefined,
    pageSize: number,
  ): Promise<WebhookPage<MessageSummary>> {
    const { type, before } = filter;
    const from = filter.from === undefined ? undefined : read.time(filter.from, 'from');
    const until = filter.until === undefined ? undefined : read.time(filter.until, 'until');
    const state = filter.state === undefined ? undefined : read.choice(filter.state, 'state', filterableStates);
    if (type !== undefined && !kindPattern.test(type)) throw new WebhookInputError('type', 'an event type', 'type');
    const subject = checkKeyOrSubject(filter.subject, 'subject') ?? null;
    const end = smallestUuidAt(until, maxUuid);
    const cursor = before === undefined ? end : decodeCursor(before);
    const last = cursor < end ? cursor : end;
    const first = smallestUuidAt(from, NIL);
    read.span(from, until);
    const usesTypeIndex = type !== undefined && subject === null;
    const matches = search ?? (usesTypeIndex ? [['type', type] as const] : undefined);
    // An index serves one text filter. Any other filter drops rows after they were read.
    const textFilterCount = [search, type, filter.subject].filter(Boolean).length;
    const dropsRows = state !== undefined || endpoint !== undefined || textFilterCount > 1;
    const scanLimit = dropsRows ? maxScannedMessages : pageSize + 1;
    // Blocking messages are the oldest ones, so they are found through their deliveries.
    const blocking = state === 'blocking';
    const stateJson = state === undefined || blocking ? null : JSON.stringify([{ state }]);
    const { schema, database } = this.tables;
    return database.read(async (run) => {
      const ids = matches && (await findMessages(run, schema, { tenant, last, first, limit: scanLimit }, matches));
      const sql = blocking ? listBlockingMessagesSql : listMessagesSql;
      const values = {
        tenant,
        endpoint: endpoint ?? null,
        last,
        first,
        scanLimit: blocking ? null : scanLimit,
        type: type ?? null,
        states: stateJson,
        limit: pageSize + 1,
        subject,
        ids: ids ?? null,
      };
      const rows: MessageRow[] = await run(sql, values);
      const items = rows.slice(0, pageSize).map(toMessageSummary);
      if (rows.length > pageSize) return { items, next: items.at(-1)?.id };
      if (ids) {
        const lastScannedId = ids.length === scanLimit ? ids.at(-1) : undefined;
        return { items, next: lastScannedId && messageIdOf(lastScannedId) };
      }
      if (blocking) return { items, next: undefined };
      const [lastScanned]: { id: string }[] = await run(lastScannedSql, { tenant, last, first, scanLimit, subject });
      return { items, next: lastScanned && messageIdOf(lastScanned.id) };
    });
  }

  /** Reads messages of a tenant by their UUIDs, newest first, with their states at one of its endpoints. */
  async readMany(tenant: string, endpoint: string, ids: readonly string[]): Promise<MessageSummary[]> {
    const noFilter = {
      last: maxUuid,
      first: NIL,
      scanLimit: null,
      type: null,
      states: null,
      limit: null,
      subject: null,
    };
    const rows: MessageRow[] = await this.tables.database.rows(listMessagesSql, { ...noFilter, tenant, endpoint, ids });
    return rows.map(toMessageSummary);
  }

  /**
   * Reads one message of a tenant, with its decrypted body and its attempts.
   *
   * @throws WebhookNotFoundError
   */
  async readMessage(tenant: string, messageId: string): Promise<MessageDetail> {
    const id = parseUuid(messageId);
    const values = { tenant, endpoint: null, id };
    const { database } = this.tables;
    const [row]: MessageDetailRow[] = id ? await database.rows(messageDetailSql, values) : [];
    if (!row) throw new WebhookNotFoundError(`message ${messageId}`);
    const body = tryOpenBody(this.keyring, tenant, row.id, parseBytea(row.body));
    const summary = toMessageSummary(row);
    return {
      ...summary,
      body: body?.toString('utf8'),
      endpoints: summary.endpoints.map((atEndpoint) => ({
        ...atEndpoint,
        attempts: (row.attempts[atEndpoint.endpointId] ?? []).map((attempt) => this.details.toAttemptView(attempt)),
      })),
    };
  }
}

/**
 * Converts the cursor of a page of messages into the UUID before which that page starts.
 *
 * @throws WebhookInputError
 */
export function decodeCursor(before: string): string {
  if (messageIdPattern.test(before)) return uuidOf(before);
  throw new WebhookInputError('cursor', 'the `next` of another page', 'before');
}
