// An endpoint's format is inside its seal, with a copy of `metadata`, so the workers' statements read nothing more.
import { isDeepStrictEqual } from 'node:util';
import { parseUuid } from '../../../../options/src';
import { type BuiltInEvents, type LaneControl, NamedSql, type SqlRunner, webhooksChannel } from '../../../../queue/src';
import { WebhookNotFoundError } from '../../core/errors';
import type { TenantTables } from '../message/tenant-tables';
import { SealBrokenError, type WebhookKeyring } from '../../core/seal/keyring';
import {
  type ChangeEvent,
  changedEvent,
  createdEvent,
  type EndpointState,
  recordChange,
  removedEvent,
} from './change-events';
import type { ChangeOrigin } from './endpoint-events';
import type { DisabledReason, WebhookEndpoint } from './endpoint-views';
import { type CustomerAction, type Health, isRepair, nextHealth } from './health';
import { changeHealthSql, changeHealthValues, hasWantedFailuresSql, healthSql } from './health.sql';
import { endOfOverlap, type EndpointScheme, type StoredSecret } from './secrets';
import { reopenUnsubscribed } from './unsubscribed-messages';
import { dropsTypes, shownSubscription } from '../catalog/subscription';

/** An endpoint's row in the table. */
export interface EndpointRow {
  readonly id: string;
  readonly tenant: string;
  /** The subscription: `*`, patterns and exact types. See `subscription.ts`. */
  readonly event_types: readonly string[];
  readonly schemes: readonly EndpointScheme[];
  readonly description: string | null;
  readonly metadata: Readonly<Record<string, string>>;
  readonly per_second: number | null;
  readonly ordered: boolean;
  /** The encrypted URL, secrets and headers. {@link openContent} decrypts them. */
  readonly sealed: unknown;
  readonly status: 'enabled' | 'disabled';
  readonly disabled_reason: DisabledReason | null;
  readonly disabled_at: Date | null;
  readonly failing_since: Date | null;
  readonly health: Health;
  /** The id of the newest operation that `resendFailed` started. */
  readonly last_resend: string | null;
  readonly created_at: Date;
}

/** An endpoint as read or locked, with the database's clock in ms since 1970. */
export type CurrentRow = EndpointRow & { readonly now: number };

/** The sealed part of an endpoint. */
export interface EndpointContent {
  readonly url: string;
  /** The signing secrets, newest first. */
  readonly secrets: readonly StoredSecret[];
  readonly headers: Readonly<Record<string, string>>;
  /** The name of the endpoint's format, with a copy of `metadata`. Workers' statements don't read that column. */
  readonly format?: { readonly name: string; readonly metadata: Readonly<Record<string, string>> };
}

/** Identifies the endpoint that content is sealed for. Take it from the row: callers may pass an id in upper case. */
export type EndpointIdentity = Pick<EndpointRow, 'id' | 'tenant'>;

/** The version in the stored seal of an endpoint with a format. Its encryption context differs from the others'. */
const sealVersionWithFormat = 2;

/**
 * Returns the encryption context of an endpoint's content. It differs with a format, so that the content can't be
 * decrypted after the version in the row was changed.
 */
const sealContext = ({ id, tenant }: EndpointIdentity, hasFormat: boolean): string[] =>
  hasFormat ? ['endpoint', id, tenant, 'format'] : ['endpoint', id, tenant];

/** Encrypts an endpoint's URL, secrets and headers, and returns the JSON for the column `sealed`. */
export function sealContent(keyring: WebhookKeyring, endpoint: EndpointIdentity, content: EndpointContent): string {
  const hasFormat = content.format !== undefined;
  const sealed = keyring.seal(sealContext(endpoint, hasFormat), Buffer.from(JSON.stringify(content)));
  return JSON.stringify(hasFormat ? { ...sealed, v: sealVersionWithFormat } : sealed);
}

/**
 * Decrypts an endpoint's URL, secrets and headers.
 *
 * @throws SealBrokenError
 */
export function openContent(
  keyring: WebhookKeyring,
  endpoint: EndpointIdentity & { readonly sealed: unknown },
): EndpointContent {
  const sealed = Object(endpoint.sealed) as { readonly v?: unknown };
  const hasFormat = sealed.v === sealVersionWithFormat;
  const json = keyring.open(sealContext(endpoint, hasFormat), hasFormat ? { ...sealed, v: 1 } : sealed);
  // The stored endpoints of 0.1.0 have no headers.
  return { headers: {}, ...JSON.parse(json.toString('utf8')) };
}

/**
 * Builds the public view of an endpoint, which reveals no secrets or header values.
 *
 * @param content undefined if it can't be decrypted
 */
export const toEndpointView = (
  row: CurrentRow,
  content: EndpointContent | undefined,
  disableAfterMs: number,
): WebhookEndpoint => ({
  id: row.id,
  url: content?.url,
  description: row.description ?? undefined,
  metadata: row.metadata,
  eventTypes: shownSubscription(row.event_types),
  headerNames: Object.keys(content?.headers ?? {}),
  perSecond: row.per_second ?? undefined,
  ordered: row.ordered,
  schemes: row.schemes,
  ...(content?.format && { format: content.format.name }),
  secretId: content?.secrets[0]?.id,
  oldSecretsExpireAt: content && endOfOverlap(content.secrets, row.now),
  status: row.status,
  disabledReason: row.disabled_reason ?? undefined,
  disabledAt: row.disabled_at ?? undefined,
  failingSince: row.failing_since ?? undefined,
  disablesAt:
    row.failing_since && row.status === 'enabled' ? new Date(row.failing_since.getTime() + disableAfterMs) : undefined,
  createdAt: row.created_at,
});

/** Builds the state of an endpoint from which its events are made. They don't say when it will be disabled. */
const toState = (row: CurrentRow, content: EndpointContent | undefined): EndpointState => ({
  ...toEndpointView(row, content, 0),
  tenant: row.tenant,
  headers: content?.headers,
});

/**
 * The select list for a {@link CurrentRow} of the endpoint `e`. Arrays are read as JSON, because only that is parsed
 * without the application's type parsers. The rate is read through text, because widening a `real` directly would turn
 * 0.1 into 0.10000000149011612.
 */
const endpointColumnsSql = `e.id, e.tenant, to_jsonb(e.event_types) AS event_types,
       to_jsonb(e.schemes) AS schemes, e.description, e.metadata, e.per_second::text::float8 AS per_second, e.sealed,
       e.status, e.disabled_reason, e.disabled_at, e.failing_since, e.last_resend, ${healthSql} AS health, e.ordered,
       e.created_at, date_part('epoch', clock_timestamp()) * 1000 AS now`;

/** Serializes registrations of a tenant, so that its endpoints can be counted. $1 tenant */
const lockTenantSql = `SELECT pg_advisory_xact_lock(hashtextextended('webhook endpoints of ' || $1, 0))`;

/**
 * Counts a tenant's endpoints before an insert. `used` says that another tenant's endpoint had the new id, and that its
 * attempts or the operators' record of it remain. $1 tenant · $2 id
 */
const countEndpointsSql = (schema: string): string => `
SELECT count(*)::integer AS count,
       (SELECT NOT EXISTS (SELECT FROM ${schema}.webhook_messages m WHERE m.tenant = $1 AND m.id = a.message_id)
          FROM ${schema}.webhook_attempts a
         WHERE a.endpoint_id = $2::uuid
         ORDER BY a.message_id DESC
         LIMIT 1)
       OR EXISTS (SELECT FROM ${schema}.delivery_receivers r
                   WHERE r.channel = '${webhooksChannel}'
                     AND r.lane = $2::uuid::text
                     AND r.tenant NOT IN ('', $1)) AS used
  FROM ${schema}.webhook_endpoints e
 WHERE e.tenant = $1`;

/** Inserts an endpoint. Returns no row if the id is taken. */
const insertEndpointSql = new NamedSql(
  ['id', 'tenant', 'eventTypes', 'schemes', 'description', 'metadata', 'perSecond', 'sealed', 'ordered'],
  (schema) => `
INSERT INTO ${schema}.webhook_endpoints AS e
       (id, tenant, event_types, schemes, description, metadata, per_second, sealed, ordered, created_at)
VALUES ($id, $tenant, $eventTypes::text[], $schemes::text[], $description, $metadata::jsonb, $perSecond,
        $sealed::jsonb, $ordered, clock_timestamp())
ON CONFLICT (id) DO NOTHING
RETURNING ${endpointColumnsSql}`,
);

/** Reads a page of a tenant's endpoints. */
const listEndpointsSql = new NamedSql(
  ['tenant', 'after', 'limit'],
  (schema) => `
SELECT ${endpointColumnsSql}
  FROM ${schema}.webhook_endpoints e
 WHERE e.tenant = $tenant
   AND e.id > $after
 ORDER BY e.id
 LIMIT $limit`,
);

/** Reads one endpoint of a tenant. $1 tenant · $2 id */
const selectEndpointSql = (schema: string): string => `
SELECT ${endpointColumnsSql} FROM ${schema}.webhook_endpoints e WHERE e.tenant = $1 AND e.id = $2`;

/** Writes an endpoint's settings. */
const updateEndpointSql = new NamedSql(
  ['tenant', 'id', 'eventTypes', 'description', 'metadata', 'perSecond', 'sealed', 'ordered'],
  (schema) => `
UPDATE ${schema}.webhook_endpoints e
   SET event_types = $eventTypes::text[],
       description = $description,
       metadata = $metadata::jsonb,
       per_second = $perSecond,
       sealed = $sealed::jsonb,
       ordered = $ordered
 WHERE e.tenant = $tenant
   AND e.id = $id
RETURNING ${endpointColumnsSql}`,
);

/** Stores the id of an endpoint's newest `resendFailed` operation. */
const saveLastResendSql = new NamedSql(
  ['tenant', 'id', 'operation'],
  (schema) => `UPDATE ${schema}.webhook_endpoints SET last_resend = $operation WHERE tenant = $tenant AND id = $id`,
);

/** Deletes an endpoint. $1 id */
const deleteEndpointSql = (schema: string): string => `DELETE FROM ${schema}.webhook_endpoints WHERE id = $1`;

/** The settings and content that an insert or update of an endpoint writes. */
export interface EndpointValues extends Pick<
  EndpointRow,
  'event_types' | 'description' | 'metadata' | 'per_second' | 'ordered'
> {
  readonly content: EndpointContent;
}

/** An endpoint's row and its opened content, which is undefined if it can't be opened. */
export interface StoredEndpoint {
  readonly row: CurrentRow;
  readonly content: EndpointContent | undefined;
}

/** Records an event in the transaction that changes an endpoint. It ignores undefined. */
type RecordEvent = (event: ChangeEvent | undefined) => Promise<void>;

/** The statement timeout of transactions that change endpoints. */
const statementTimeoutMs = 10_000;

/** Reads and writes endpoints. Every method takes the tenant and sees only its endpoints. */
export class EndpointStore {
  constructor(
    private readonly tables: TenantTables,
    private readonly keyring: WebhookKeyring,
    private readonly lanes: LaneControl,
    private readonly events: BuiltInEvents,
  ) {}

  /**
   * Inserts a new endpoint.
   *
   * @param maxPerTenant how many endpoints the tenant may have
   * @returns `full` if the tenant has reached the limit, `taken` if the id exists. Neither writes anything
   */
  insert(
    { id, tenant }: EndpointIdentity,
    schemes: readonly EndpointScheme[],
    { event_types, description, metadata, per_second, ordered, content }: EndpointValues,
    maxPerTenant: number,
    origin: ChangeOrigin,
  ): Promise<CurrentRow | 'full' | 'taken'> {
    const sealed = sealContent(this.keyring, { id, tenant }, content);
    const values = {
      id,
      tenant,
      eventTypes: event_types,
      schemes,
      description,
      metadata: JSON.stringify(metadata),
      perSecond: per_second,
      sealed,
      ordered,
    };
    const { schema } = this.tables;
    return this.transaction(async (run, record) => {
      await run(lockTenantSql, [tenant]);
      const rows = await run<{ count: number; used: boolean | null }>(countEndpointsSql(schema), [tenant, id]);
      const { count, used } = rows[0]!;
      if (count >= maxPerTenant) return 'full';
      if (used) return 'taken';
      const [row]: CurrentRow[] = await run(insertEndpointSql, values);
      if (!row) return 'taken';
      await record(createdEvent(toState(row, content), origin));
      return row;
    });
  }

  async list(tenant: string, after: string, limit: number | null): Promise<StoredEndpoint[]> {
    const rows: CurrentRow[] = await this.tables.database.rows(listEndpointsSql, { tenant, after, limit });
    return rows.map((row) => ({ row, content: this.tryOpenContent(row) }));
  }

  /** Reads and decrypts an endpoint. Returns undefined if the tenant has no such endpoint. */
  async find(tenant: string, rawId: string): Promise<StoredEndpoint | undefined> {
    const id = parseUuid(rawId);
    if (id === undefined) return undefined;
    const [row] = await this.tables.database.rows<CurrentRow>(selectEndpointSql(this.tables.schema), [tenant, id]);
    return row && { row, content: this.tryOpenContent(row) };
  }

  /**
   * Reads and decrypts an endpoint that must exist.
   *
   * @throws WebhookNotFoundError
   */
  async require(tenant: string, id: string): Promise<StoredEndpoint> {
    return (await this.find(tenant, id)) ?? throwEndpointNotFound(id);
  }

  /**
   * Changes an endpoint, which stays locked until the transaction commits.
   *
   * @throws WebhookNotFoundError; SealBrokenError if its content can't be opened
   */
  async update(
    tenant: string,
    id: string,
    change: (row: CurrentRow, content: EndpointContent) => EndpointValues,
    origin: ChangeOrigin,
  ): Promise<CurrentRow> {
    const { before, after } = await this.withLockedEndpoint(tenant, id, async (row, run, record) => {
      const old = openContent(this.keyring, row);
      const { event_types, description, metadata, per_second, ordered, content } = change(row, old);
      if (content.url !== old.url || !isDeepStrictEqual(content.headers, old.headers)) {
        await this.changeHealth(run, row, { type: 'moved' });
      } else if (await this.endsFailures(run, row, event_types)) {
        await this.changeHealth(run, row, { type: 'unsubscribed' });
      }
      const sealed = sealContent(this.keyring, row, content);
      const values = {
        tenant,
        id: row.id,
        eventTypes: event_types,
        description,
        metadata: JSON.stringify(metadata),
        perSecond: per_second,
        sealed,
        ordered,
      };
      const [changed]: CurrentRow[] = await run(updateEndpointSql, values);
      // With the same time in both states, an overlap that ends just now is no change.
      await record(changedEvent(toState(row, old), toState({ ...changed!, now: row.now }, content), origin));
      return { before: row, after: changed! };
    });
    // This also runs if order was off before, so that a repeated call finishes an interrupted one.
    if (!after.ordered) await this.endOrder(after);
    const addsTypes = dropsTypes(after.event_types, before.event_types);
    if (addsTypes) await reopenUnsubscribed(this.tables, this.lanes, before, after);
    await this.restartIfRepaired(before, after.health);
    return after;
  }

  /**
   * Enables or disables an endpoint.
   *
   * @throws WebhookNotFoundError
   */
  async setStatus(tenant: string, id: string, type: 'enabled' | 'disabled', origin: ChangeOrigin): Promise<void> {
    const { before, after } = await this.withLockedEndpoint(tenant, id, async (row, run, record) => {
      const health = await this.changeHealth(run, row, { type });
      const state = toState(row, this.tryOpenContent(row));
      await record(changedEvent(state, { ...state, status: type }, origin));
      return { before: row, after: health };
    });
    await this.restartIfRepaired(before, after);
  }

  /** Whether a failing endpoint's new subscription drops all the types that have failed. */
  private async endsFailures(run: SqlRunner, row: EndpointRow, eventTypes: readonly string[]): Promise<boolean> {
    if (row.failing_since === null || !dropsTypes(row.event_types, eventTypes)) return false;
    const values = { tenant: row.tenant, id: row.id, eventTypes, failingSince: row.failing_since.toISOString() };
    const rows: { has_failures: boolean }[] = await run(hasWantedFailuresSql, values);
    return !rows[0]!.has_failures;
  }

  private async changeHealth(run: SqlRunner, row: CurrentRow, action: CustomerAction): Promise<Health> {
    const next = nextHealth(row.health, action, row.now);
    await run(changeHealthSql, changeHealthValues(row, next));
    return next;
  }

  /** Sends a repaired endpoint's waiting messages at once. Call it after the commit, so they use the new settings. */
  private async restartIfRepaired({ id, tenant, health }: EndpointRow, after: Health): Promise<void> {
    if (isRepair(health, after)) await this.lanes.restart({ channel: webhooksChannel, tenant, lane: id });
  }

  /** Remembers the operation of `resendFailed`, so that its progress can be shown. */
  async saveLastResend({ id, tenant }: EndpointIdentity, operation: string): Promise<void> {
    await this.transaction((run) => run(saveLastResendSql, { tenant, id, operation }));
  }

  /**
   * Deletes an endpoint, and removes the ordering keys of its deliveries.
   *
   * @throws WebhookNotFoundError
   */
  async remove(tenant: string, id: string, origin: ChangeOrigin): Promise<void> {
    const removed = await this.withLockedEndpoint(tenant, id, async (row, run, record) => {
      await run(deleteEndpointSql(this.tables.schema), [row.id]);
      await record(removedEvent(toState(row, this.tryOpenContent(row)), origin));
      return row;
    });
    await this.endOrder(removed);
  }

  /**
   * Removes the ordering keys of an endpoint's deliveries. Call it after the commit, so that no further messages get
   * one.
   */
  private endOrder({ id, tenant }: EndpointIdentity): Promise<void> {
    return this.lanes.endOrder({ channel: webhooksChannel, tenant, lane: id });
  }

  /**
   * Runs `work` in a transaction that has locked the endpoint's row.
   *
   * @throws WebhookNotFoundError
   */
  private async withLockedEndpoint<T>(
    tenant: string,
    rawId: string,
    work: (row: CurrentRow, run: SqlRunner, record: RecordEvent) => Promise<T>,
  ): Promise<T> {
    const id = parseUuid(rawId) ?? throwEndpointNotFound(rawId);
    return this.transaction(async (run, record) => {
      const [row] = await run<CurrentRow>(`${selectEndpointSql(this.tables.schema)} FOR UPDATE`, [tenant, id]);
      return row ? work(row, run, record) : throwEndpointNotFound(id);
    });
  }

  /** Runs `work` in a transaction, and then wakes the handlers of the event that it has recorded. */
  private async transaction<T>(work: (run: SqlRunner, record: RecordEvent) => Promise<T>): Promise<T> {
    let recordedType: string | undefined;
    const result = await this.tables.database.transaction(
      (run) =>
        work(run, async (event) => {
          recordedType = event?.type;
          if (event) await recordChange(this.events, run, event);
        }),
      statementTimeoutMs,
    );
    if (recordedType !== undefined) this.events.announce(recordedType);
    return result;
  }

  /** Decrypts an endpoint's content. Returns undefined if the keyring can't open it. */
  private tryOpenContent(row: EndpointRow): EndpointContent | undefined {
    try {
      return openContent(this.keyring, row);
    } catch (error) {
      if (error instanceof SealBrokenError) return undefined;
      throw error;
    }
  }
}

function throwEndpointNotFound(id: string): never {
  throw new WebhookNotFoundError(`endpoint ${id}`);
}
