// Lists use an index by channel, status and the time a delivery ended, so a page takes the same time however many
// deliveries there are. Conditions without an index are checked for 5,000 rows at a time. Counts are exact, unless they
// take more than a second. Each statement is built from the given conditions and planned for them.
import { byId, handlerNameSql, isHandlerChannelSql, NamedSql } from '../../../../queue/src';
import { shownChannelSql } from '../../core/sql/incoming.sql';
import { waitingChannelsSql, waitingSql } from '../../core/sql/pairs.sql';
import { subjectDeliveriesSql } from '../../core/sql/subject.sql';
import type { Selection } from './selection';
import { runColumns, summaryColumns } from '../../core/views';

/** The last row of the previous page: µs since 1970, and its id. */
export interface ListPosition {
  readonly us: string;
  readonly id: string;
  readonly eventId?: string | undefined;
}

const maxUuid = 'ffffffff-ffff-ffff-ffff-ffffffffffff';

/**
 * Whether there are too many pending deliveries to sort for a page. An index-only scan, which takes about 1 ms.
 *
 * $1 channel, null for all · $2 maximum number to sort
 */
export const hasTooManyPendingSql = (schema: string): string => `
WITH RECURSIVE ${waitingChannelsSql(schema)}
SELECT count(*) > $2::bigint AS crowd
  FROM (
    SELECT FROM waiting CROSS JOIN LATERAL (
          ${waitingSql(schema, '', 'waiting.channel')}) d
     WHERE waiting.channel IS NOT NULL
       AND ($1::text IS NULL OR $1 IN (waiting.channel, ${shownChannelSql('waiting.channel')}))
     LIMIT $2::bigint + 1) seen`;

/**
 * Builds the statement for a page of deliveries, newest first: by the time they ended, and pending ones by when they
 * were recorded. It merges one page from each pair of status and channel. A list of only scheduled deliveries is
 * ordered soonest first.
 *
 * Conditions that no index covers are checked row by row, for at most `maxScannedRows` rows of a pair. If the search of
 * a pair stops there, that row is returned as well, with `last` set. Rows beyond that point are left out for all pairs,
 * so that no page has gaps, and `edge` is the start of the next page. At least one row is returned; its `id` is null if
 * the page is empty.
 */
export function listSql(
  selection: Selection,
  after: ListPosition | undefined,
  limit: number,
  maxScannedRows: number,
): string {
  const { direction, beyond, first } = selection.isScheduledOnly
    ? { direction: 'ASC', beyond: '>', first: '-infinity' }
    : { direction: 'DESC', beyond: '<', first: 'infinity' };
  // As a float, a time in the far future would lose its last digits.
  const start = after
    ? `(timestamptz 'epoch' + ${selection.add(`${after.us} microseconds`, 'interval')},
        ${selection.add(after.id, 'uuid')})`
    : `('${first}'::timestamptz, '${maxUuid}'::uuid)`;
  const pageLimit = selection.add(limit, 'bigint');
  const order = `ORDER BY at ${direction}, id ${direction}`;
  const ended = selection.ended(`d.*, ${selection.sortTimeSql('ended')} AS at`);
  // A search across several pairs checks a share of the rows of each. Most pairs of a handler are empty.
  const minRowsPerPair = selection.isOfOneHandler ? 2 * maxScannedRows : 200;
  const share = `greatest(${minRowsPerPair},
    ${selection.isExact || !ended ? pageLimit : selection.add(maxScannedRows, 'bigint')} / count(*) OVER ())`;
  const scanLimit = selection.isExact || !ended ? pageLimit : 'chosen.most';
  const parts = [
    ...(ended
      ? [
          `SELECT * FROM (
      SELECT d.at, d.id, ${selection.filter} AS fits,
             row_number() OVER (${order}) = ${scanLimit} AND NOT ${selection.isExact} AS last
        FROM (${ended}) d
       WHERE (d.at, d.id) < ${start}
       ${order}
       LIMIT ${scanLimit}) seen
     WHERE seen.fits OR seen.last ${order} LIMIT ${pageLimit}`,
        ]
      : []),
    ...selection.pending(`${selection.sortTimeSql('pending')} AS at, d.id`).map(
      (rows) =>
        `SELECT at, id, true AS fits, false AS last FROM (${rows}) d
          WHERE (d.at, d.id) ${beyond} ${start} ${order} LIMIT ${pageLimit}`,
    ),
  ];
  const found = `WITH RECURSIVE ${selection.chosen}, found AS MATERIALIZED (
  SELECT m.* FROM (SELECT *, ${share} AS most FROM chosen) chosen CROSS JOIN LATERAL (
    (${parts.join(`)\n    UNION ALL (`)})) m
)`;
  return pageSql(selection, found, '(at, id)', pageLimit, direction);
}

/**
 * Builds the statement for a page in the order of ids, for lists with many pending deliveries. Ids are UUIDv7 (RFC
 * 9562, section 5.7), which start with the time of recording in ms, so the primary key can be used. It checks at most
 * `maxScannedRows` rows.
 */
export function listByIdSql(
  selection: Selection,
  after: ListPosition | undefined,
  limit: number,
  maxScannedRows: number,
): string {
  const { from, until } = selection.ids;
  const start = selection.add(after && after.id < until ? after.id : until, 'uuid');
  const scanLimit = selection.add(maxScannedRows, 'bigint');
  const pageLimit = selection.add(limit, 'bigint');
  const found = `WITH found AS MATERIALIZED (
  SELECT * FROM (
    SELECT d.created_at AS at, d.id, ${selection.allConditionsSql} AS fits,
           row_number() OVER (ORDER BY d.id DESC) = ${scanLimit} AS last
      FROM ${selection.schema}.deliveries d
     WHERE d.id < ${start} AND d.id >= ${selection.add(from, 'uuid')}
     ORDER BY d.id DESC
     LIMIT ${scanLimit}) seen
   WHERE seen.fits OR seen.last
   ORDER BY seen.id DESC
   LIMIT ${pageLimit}
)`;
  return pageSql(selection, found, 'id', pageLimit);
}

/** Returns a subquery for the deliveries of a subject after a position, newest first. */
export function walkSubjectSql(selection: Selection, subject: string, after?: ListPosition): string {
  const id = after?.id ?? maxUuid;
  const position = { eventId: selection.add(after?.eventId ?? id, 'uuid'), id: selection.add(id, 'uuid') };
  return subjectDeliveriesSql(selection.schema, selection.add(subject, 'text'), position);
}

/**
 * Builds the statement for a page of a subject, in the order of its events, newest first. It checks at most
 * `maxScannedRows` rows.
 *
 * @param selection has the other conditions
 */
export function listBySubjectSql(
  selection: Selection,
  subject: string,
  after: ListPosition | undefined,
  limit: number,
  maxScannedRows: number,
): string {
  const pageLimit = selection.add(limit, 'bigint');
  const found = `WITH found AS MATERIALIZED (
  SELECT * FROM (
    SELECT d.created_at AS at, d.id, d.event_id, ${selection.allConditionsSql} AS fits,
           row_number() OVER (ROWS CURRENT ROW) = ${maxScannedRows} AS last
      FROM (${walkSubjectSql(selection, subject, after)} LIMIT ${maxScannedRows}) d) seen
   WHERE seen.fits OR seen.last
   LIMIT ${pageLimit}
)`;
  return pageSql(selection, found, '(event_id, id)', pageLimit);
}

/** Builds the statement for a page in the order of ids, which reads and sorts all matching deliveries. */
export function sortedByIdSql(selection: Selection, after: ListPosition | undefined, limit: number): string {
  const pageLimit = selection.add(limit, 'bigint');
  const found = `WITH RECURSIVE ${selection.chosen}, found AS MATERIALIZED (
  SELECT m.at, m.id, true AS fits, false AS last
    FROM chosen CROSS JOIN LATERAL (${matchingSql(selection, 'd.created_at AS at, d.id')} OFFSET 0) m
   WHERE m.id < ${selection.add(after?.id ?? maxUuid, 'uuid')}
   ORDER BY m.id DESC
   LIMIT ${pageLimit}
)`;
  return pageSql(selection, found, 'id', pageLimit);
}

/** The SQL column `as_of`: the time of the statement, rounded up to a whole ms because a `Date` is no more precise. */
const asOfColumn = `date_trunc('milliseconds', statement_timestamp()) + interval '1 ms' AS as_of`;

/**
 * Completes a list statement: it cuts the CTE `found` to one page, and adds the columns of each delivery.
 *
 * @param key the sort key, in terms of the columns `at`, `event_id` and `id`
 */
function pageSql({ schema }: Selection, found: string, key: string, pageLimit: string, direction = 'DESC'): string {
  const sortKeyFor = (alias: string): string => key.replaceAll(/\b(at|event_id|id)\b/g, `${alias}.$1`);
  const edgeEventId = key.includes('event_id') ? 'edge.event_id' : 'NULL';
  return `${found}, edge AS MATERIALIZED (
  SELECT * FROM found WHERE last ORDER BY ${sortKeyFor('found')} DESC LIMIT 1
), page AS MATERIALIZED (
  SELECT f.*
    FROM found f
   WHERE f.fits AND NOT EXISTS (SELECT FROM edge WHERE ${sortKeyFor('f')} < ${sortKeyFor('edge')})
   ORDER BY ${sortKeyFor('f')} ${direction}
   LIMIT ${pageLimit}
)
SELECT ${summaryColumns}, ${runColumns},
       (extract(epoch FROM page.at) * 1000000)::bigint::text AS at_us, edge.id AS edge_id, edge.at AS edge_at,
       (extract(epoch FROM edge.at) * 1000000)::bigint::text AS edge_us, ${edgeEventId} AS edge_event_id, ${asOfColumn}
  FROM (SELECT 1) always
  LEFT JOIN (page JOIN ${schema}.deliveries d ON ${byId('d', 'page.id')}) ON true
  LEFT JOIN edge ON true
 ORDER BY ${sortKeyFor('page')} ${direction}`;
}

/**
 * Finds where a search by id for pending deliveries can continue after it found none, so that it skips the ended ones
 * in between. An index-only scan, about 0.2 µs per pending delivery. Returns no row if there are no more.
 *
 * The time in an id comes from the clock of the recording process, `created_at` from PostgreSQL. Differences of up to
 * an hour are tolerated.
 *
 * `$channel` is null for all channels.
 */
export const nextPendingIdSql = new NamedSql(
  ['channel', 'stoppedAtUs', 'stoppedAtId'],
  (schema) => `
WITH RECURSIVE ${waitingChannelsSql(schema)}
SELECT least($stoppedAtId::uuid, (
  lpad(to_hex((extract(epoch FROM max(d.created_at) + interval '1 hour') * 1000)::bigint), 12, '0')
  || repeat('0', 20))::uuid) AS id
  FROM waiting CROSS JOIN LATERAL (
          ${waitingSql(schema, 'd.created_at', 'waiting.channel')}) d
 WHERE waiting.channel IS NOT NULL
   AND ($channel::text IS NULL OR $channel IN (waiting.channel, ${shownChannelSql('waiting.channel')}))
   AND d.created_at <= timestamptz 'epoch' + $stoppedAtUs::float8 * interval '1 us' + interval '1 hour'
HAVING count(*) > 0`,
);

/** Builds the statement that counts matching deliveries, up to `maxRows`. */
export function countSql(selection: Selection, maxRows: number): string {
  return `WITH RECURSIVE ${selection.chosen}
SELECT count(*)::integer AS count, ${asOfColumn}
  FROM (SELECT FROM chosen CROSS JOIN LATERAL (${matchingSql(selection, '1')}) m
         LIMIT ${selection.add(maxRows, 'bigint')}) found`;
}

/**
 * Builds the statement that counts the matching deliveries of a subject, and stops reading at `maxRows` of them.
 *
 * @param selection has the other conditions
 */
export function countSubjectSql(selection: Selection, subject: string, maxRows: number): string {
  return `SELECT count(*)::integer AS count, ${asOfColumn}
  FROM (SELECT FROM (${walkSubjectSql(selection, subject)}) d WHERE ${selection.allConditionsSql}
         LIMIT ${selection.add(maxRows, 'bigint')}) found`;
}

/** Builds the statement that counts up to `maxRows` matching deliveries by channel and handler, largest first. */
export function groupsSql(selection: Selection, maxRows: number): string {
  const channel = shownChannelSql('d.channel');
  // The destination of a handler's delivery begins with the handler's name.
  const handler = `CASE WHEN ${isHandlerChannelSql(channel)} THEN ${handlerNameSql('d.destination')} END`;
  const matching = matchingSql(selection, `${channel} AS channel, ${handler} AS handler`);
  return `WITH RECURSIVE ${selection.chosen}
SELECT found.channel, found.handler, count(*)::integer AS count
  FROM (SELECT m.* FROM chosen CROSS JOIN LATERAL (${matching}) m LIMIT ${selection.add(maxRows, 'bigint')}) found
 GROUP BY found.channel, found.handler
 ORDER BY count(*) DESC, found.channel, found.handler`;
}

/**
 * Returns a subquery for all matching deliveries of the status and channel in `chosen`, in no order.
 *
 * @param columns SQL columns of the delivery `d`
 */
export function matchingSql(selection: Selection, columns: string): string {
  const ended = selection.ended(columns);
  const parts = [...(ended ? [`${ended} AND ${selection.filter}`] : []), ...selection.pending(columns)];
  return parts.join('\n    UNION ALL ');
}
