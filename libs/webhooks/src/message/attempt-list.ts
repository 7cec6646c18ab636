import { MAX, NIL } from 'uuid';
import { WebhookInputError } from '../errors';
import { messageIdOf, messageIdPattern, uuidOf } from '../sign/values';
import { type AttemptDetails, attemptJson, type AttemptJson } from './attempt-details';
import type { EndpointAttempt, WebhookPage } from './message-views';
import type { TenantTables } from './tenant-tables';

const pageSize = 50;
/** Attempts that are sorted by time together: all of them, and if only failed ones are listed. */
const [window, windowOfFailed] = [1_000, 10_000];

/** An attempt's place in the primary key: its message, and its time in ISO format. */
type Key = readonly [message: string, at: string];

const [top, bottom]: readonly [Key, Key] = [
  [MAX, '9999-01-01T00:00:00Z'],
  [NIL, '1970-01-01T00:00:00Z'],
];

/** The last attempt of a window. $1 endpoint · $2 before this message · $3 and time · $4 rows */
const endSql = (schema: string): string => `
SELECT a.message_id, a.started_at FROM ${schema}.webhook_attempts a
 WHERE a.endpoint_id = $1 AND (a.message_id, a.started_at) < ($2::uuid, $3::timestamptz)
 ORDER BY a.message_id DESC, a.started_at DESC OFFSET $4::integer - 1 LIMIT 1`;

/**
 * $1 tenant · $2 endpoint · $3 only failed · $4 $5 start and $6 $7 end of the window · $8 $9 last attempt of the
 * previous page
 */
const pageSql = (schema: string): string => `
SELECT a.message_id, m.type, m.subject, a.started_at, ${attemptJson} AS attempt
  FROM (SELECT * FROM ${schema}.webhook_attempts a
         WHERE a.endpoint_id = $2 AND (NOT $3::boolean OR a.status IS NULL OR a.status NOT BETWEEN 200 AND 299)
           AND a.message_id BETWEEN $6::uuid AND $4::uuid
           AND (a.message_id, a.started_at) < ($4::uuid, $5::timestamptz) AND (a.message_id, a.started_at) >= ($6::uuid, $7::timestamptz)
           AND (a.started_at, a.message_id) < ($9::timestamptz, $8::uuid)
         ORDER BY a.started_at DESC, a.message_id DESC LIMIT ${pageSize + 1}) a
  LEFT JOIN ${schema}.webhook_messages m ON m.tenant = $1 AND m.id = a.message_id
 ORDER BY a.started_at DESC, a.message_id DESC`;

interface Row {
  readonly message_id: string;
  readonly started_at: Date;
  readonly type: string | null;
  readonly subject: string | null;
  readonly attempt: AttemptJson;
}

/**
 * Lists the attempts of an endpoint by time. The only index is by message, since another one would slow down every
 * send. So the list takes windows of that index, those of the newest messages first, and sorts each of them.
 */
export class AttemptList {
  constructor(
    private readonly tables: TenantTables,
    private readonly details: AttemptDetails,
  ) {}

  /**
   * @param endpoint of the same tenant.
   * @throws WebhookInputError
   */
  async page(
    tenant: string,
    endpoint: string,
    { failed = false, before }: { readonly failed?: boolean; readonly before?: string },
  ): Promise<WebhookPage<EndpointAttempt>> {
    const [start = top, knownEnd, after = top] = before === undefined ? [] : keysIn(before);
    const { schema, database } = this.tables;
    return database.read(async (run) => {
      const size = failed ? windowOfFailed : window;
      const [last] = knownEnd ? [] : await run<Row>(endSql(schema), [endpoint, ...start, size]);
      const end = knownEnd ?? (last ? keyOf(last) : bottom);
      const rows = await run<Row>(pageSql(schema), [tenant, endpoint, failed, ...start, ...end, ...after]);
      const items = rows.slice(0, pageSize).map((row) => ({
        ...this.details.attemptOf(row.attempt),
        messageId: messageIdOf(row.message_id),
        type: row.type ?? undefined,
        subject: row.subject ?? undefined,
      }));
      if (rows.length > pageSize) return { items, next: cursorOf([start, end, keyOf(rows[pageSize - 1]!)]) };
      return { items, next: end[0] === NIL ? undefined : cursorOf([end]) };
    });
  }
}

const keyOf = ({ message_id, started_at }: Row): Key => [message_id, started_at.toISOString()];

const cursorOf = (keys: readonly Key[]): string =>
  keys.map(([message, at]) => `${messageIdOf(message)}.${Date.parse(at)}`).join('-');

/** @throws WebhookInputError */
function keysIn(cursor: unknown): Key[] {
  return String(cursor)
    .split('-', 3)
    .map((part) => {
      const [id = '', ms = ''] = part.split('.');
      const isValid = messageIdPattern.test(id) && /^\d{1,15}$/.test(ms) && Number(ms) <= Date.parse(top[1]);
      if (isValid) return [uuidOf(id), new Date(Number(ms)).toISOString()];
      throw new WebhookInputError('cursor', 'the `next` of another page', 'before');
    });
}
