import { Injectable } from '@nestjs/common';
import { InvalidRequestError, NamedSql, OwnDatabase } from '../../../../queue/src';
import { checkLimit, isUuid, optionalText, readCursor, refuseUnknownKeys, formatCursor } from '../../core/conditions';
import { read } from '../../core/read';
import { cleanPasted } from '../../../../options/src';
import { eventColumns, type EventView } from '../../core/views';

/**
 * Builds the SQL for a page of audit events, newest first. At most `$scanLimit` events are checked. If the search stops
 * there, that last event is returned as well, with `fits` false if it doesn't match.
 *
 * `$afterUs`, in µs since 1970, and `$afterId` identify the last event of the previous page. They and the filters may
 * be null.
 *
 * @param indexCondition a further condition that an index serves, starting with AND
 */
const buildAuditSql = (schema: string, indexCondition = ''): string => `
SELECT ${eventColumns}, e.delivery_id AS "deliveryId", e.fits, e.nth = $scanLimit::bigint AS last,
       (extract(epoch FROM e.occurred_at) * 1000000)::bigint::text AS occurred_us
  FROM (
    SELECT e.id, e.type, e.payload, e.actor, e.delivery_id, e.occurred_at,
           row_number() OVER (ORDER BY e.occurred_at DESC, e.id DESC) AS nth,
           ($deliveryId::uuid IS NULL OR e.delivery_id = $deliveryId)
             AND ($actor::text IS NULL OR e.actor = $actor)
             AND ($type::text IS NULL OR e.type = $type) AS fits
      FROM ${schema}.events e
     WHERE e.audit
       ${indexCondition}
       AND (e.occurred_at, e.id) < (coalesce(timestamptz 'epoch' + $afterUs::float8 * interval '1 us', 'infinity'),
                                    coalesce($afterId::uuid, 'ffffffff-ffff-ffff-ffff-ffffffffffff'))
     ORDER BY e.occurred_at DESC, e.id DESC
     LIMIT $scanLimit::bigint) e
 WHERE e.fits OR e.nth = $scanLimit::bigint
 ORDER BY e.occurred_at DESC, e.id DESC
 LIMIT $limit`;

/** Reads a page of all audit events; see {@link buildAuditSql}. */
const auditSql = new NamedSql(
  ['deliveryId', 'actor', 'type', 'afterUs', 'afterId', 'scanLimit', 'limit'],
  buildAuditSql,
);

/** Reads a page of one delivery's audit events. */
const deliveryAuditSql = new NamedSql(auditSql.parameters, (schema) =>
  buildAuditSql(schema, 'AND e.delivery_id = $deliveryId'),
);

/** The maximum number of audit events that are checked against the filter for one page. */
const maxScannedEvents = 10_000;

/**
 * An audit event with its cursor, whether it matches the filter (`fits`), and whether the scan stopped at it (`last`)
 * because of the limit on scanned events.
 */
interface AuditRow extends AuditEvent {
  readonly occurred_us: string;
  readonly fits: boolean;
  readonly last: boolean;
}

/** Reads the audit trail. */
@Injectable()
export class AuditTrail {
  constructor(private readonly database: OwnDatabase) {}

  async page(filter: AuditFilter): Promise<AuditPage> {
    refuseUnknownKeys(filter, ['deliveryId', 'actor', 'type', 'limit', 'after']);
    const { deliveryId } = filter;
    if (deliveryId !== undefined && !isUuid(deliveryId)) throw new InvalidRequestError('deliveryId', 'must be an id');
    const limit = checkLimit(filter.limit, 100, 1_000);
    const from = readCursor(filter.after);
    const sql = deliveryId === undefined ? auditSql : deliveryAuditSql;
    const values = {
      deliveryId: deliveryId ?? null,
      actor: optionalText(filter.actor, 'actor'),
      type: filter.type === undefined ? null : cleanPasted(read.text(filter.type, 'type')).toLowerCase(),
      afterUs: from?.us ?? null,
      afterId: from?.id ?? null,
      scanLimit: maxScannedEvents,
      limit: limit + 1,
    };
    const rows: AuditRow[] = await this.database.rows(sql, values);
    const events = rows.filter(({ fits }) => fits).slice(0, limit);
    // Either the page is full and there are more events, or the search stopped early.
    const end = rows.length > limit ? events.at(-1) : rows.findLast(({ last }) => last);
    return {
      events: events.map(({ occurred_us: _1, fits: _2, last: _3, ...event }) => event),
      next: end && formatCursor({ us: end.occurred_us, id: end.id }),
    };
  }
}

/** Filter of `audit`. Events must match all conditions. */
export interface AuditFilter {
  /** Lists only the events of this delivery. */
  readonly deliveryId?: string;
  readonly actor?: string;
  /**
   * `delivery_retried`, `delivery_cancelled`, `delivery_sent_now`, `deliveries_abandoned`, `channel_paused`,
   * `channel_resumed`, `channel_deleted`, `events_replayed`, `replay_stopped`, `handler_run_now`,
   * `handler_unsubscribed`, `schedule_run_now`, `schedule_removed` or `environment_set`.
   */
  readonly type?: string;
  /** Page size, 1 to 1,000. Default: 100. */
  readonly limit?: number;
  /** The `next` of the previous page. */
  readonly after?: string;
}

/** An action of an operator or of clean-up. The event of a background operation has that operation's id. */
export interface AuditEvent extends EventView {
  /** Null for events of a channel or of many deliveries. */
  readonly deliveryId: string | null;
}

/** A page of the audit trail, newest first. */
export interface AuditPage {
  readonly events: readonly AuditEvent[];
  /** Pass it as `after` to get the next page; `undefined` on the last page. */
  readonly next: string | undefined;
}
