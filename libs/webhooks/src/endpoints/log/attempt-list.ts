import { MAX, NIL } from 'uuid';
import { NamedSql } from '../../../../queue/src';
import { WebhookInputError } from '../../core/errors';
import { messageIdOf, messageIdPattern, uuidOf } from '../../core/sign/values';
import { type AttemptDetails, attemptJsonSql, type AttemptJson } from './attempt-details';
import { isFailedRequestSql } from './attempt-statistics';
import type { EndpointAttempt, WebhookPage } from '../message/message-views';
import type { TenantTables } from '../message/tenant-tables';

/** How many attempts a page lists. */
const pageSize = 50;
/** How many consecutive attempts of the index are read and sorted by time together. */
const windowSize = 1_000;
/** How many consecutive attempts of the index are searched together if only failed ones are listed. */
const failedWindowSize = 10_000;

/** An attempt's position in the primary key: its message, and its time in ISO format. */
type AttemptPosition = readonly [message: string, at: string];

/** A key above those of all attempts, where the first page starts. */
const highestKey: AttemptPosition = [MAX, '9999-01-01T00:00:00Z'];
/** A key below those of all attempts, where the last window ends. */
const lowestKey: AttemptPosition = [NIL, '1970-01-01T00:00:00Z'];

/** Finds the last attempt of a window of the index. */
const windowEndSql = new NamedSql(
  ['endpoint', 'startMessage', 'startAt', 'size'],
  (schema) => `
SELECT a.message_id, a.started_at
  FROM ${schema}.webhook_attempts a
 WHERE a.endpoint_id = $endpoint
   AND (a.message_id, a.started_at) < ($startMessage::uuid, $startAt::timestamptz)
 ORDER BY a.message_id DESC, a.started_at DESC
OFFSET $size::integer - 1
 LIMIT 1`,
);

/**
 * Reads a page of an endpoint's attempts within a window, newest first. The parameters have three positions: the
 * `start` and the `end` of the window, and the last attempt of the previous page (`after`).
 */
const attemptPageSql = new NamedSql(
  ['tenant', 'endpoint', 'onlyFailed', 'startMessage', 'startAt', 'endMessage', 'endAt', 'afterMessage', 'afterAt'],
  (schema) => `
SELECT a.message_id, m.type, m.subject, a.started_at, ${attemptJsonSql} AS attempt
  FROM (SELECT *
          FROM ${schema}.webhook_attempts a
         WHERE a.endpoint_id = $endpoint
           AND (NOT $onlyFailed::boolean OR ${isFailedRequestSql})
           AND a.message_id BETWEEN $endMessage::uuid AND $startMessage::uuid
           AND (a.message_id, a.started_at) < ($startMessage::uuid, $startAt::timestamptz)
           AND (a.message_id, a.started_at) >= ($endMessage::uuid, $endAt::timestamptz)
           AND (a.started_at, a.message_id) < ($afterAt::timestamptz, $afterMessage::uuid)
         ORDER BY a.started_at DESC, a.message_id DESC
         LIMIT ${pageSize + 1}) a
  LEFT JOIN ${schema}.webhook_messages m ON m.tenant = $tenant AND m.id = a.message_id
 ORDER BY a.started_at DESC, a.message_id DESC`,
);

/** A listed attempt, with the type and subject of its message. */
interface ListedAttemptRow {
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
   * Returns a page of an endpoint's attempts. The caller has checked that the endpoint belongs to the tenant.
   *
   * @throws WebhookInputError for an invalid cursor
   */
  async page(
    tenant: string,
    endpoint: string,
    { failed = false, before }: { readonly failed?: boolean; readonly before?: string },
  ): Promise<WebhookPage<EndpointAttempt>> {
    const [start = highestKey, knownEnd, after = highestKey] = before === undefined ? [] : decodeCursor(before);
    const { database } = this.tables;
    return database.read(async (run) => {
      const size = failed ? failedWindowSize : windowSize;
      const [last]: ListedAttemptRow[] = knownEnd
        ? []
        : await run(windowEndSql, { endpoint, startMessage: start[0], startAt: start[1], size });
      const end = knownEnd ?? (last ? attemptPosition(last) : lowestKey);
      const values = {
        tenant,
        endpoint,
        onlyFailed: failed,
        startMessage: start[0],
        startAt: start[1],
        endMessage: end[0],
        endAt: end[1],
        afterMessage: after[0],
        afterAt: after[1],
      };
      const rows: ListedAttemptRow[] = await run(attemptPageSql, values);
      const items = rows.slice(0, pageSize).map((row) => ({
        ...this.details.toAttemptView(row.attempt),
        messageId: messageIdOf(row.message_id),
        type: row.type ?? undefined,
        subject: row.subject ?? undefined,
      }));
      const lastListed = rows[pageSize - 1];
      if (lastListed && rows.length > pageSize) {
        return { items, next: encodeCursor([start, end, attemptPosition(lastListed)]) };
      }
      const isLastWindow = end[0] === NIL;
      return { items, next: isLastWindow ? undefined : encodeCursor([end]) };
    });
  }
}

/** Returns the pagination cursor of an attempt: its message's id and its start time. */
const attemptPosition = ({ message_id, started_at }: ListedAttemptRow): AttemptPosition => [
  message_id,
  started_at.toISOString(),
];

/** Encodes the cursor of the next page: the start of a window and, within one, its end and the last listed attempt. */
const encodeCursor = (keys: readonly AttemptPosition[]): string =>
  keys.map(([message, at]) => `${messageIdOf(message)}.${Date.parse(at)}`).join('-');

/**
 * Decodes the cursor of a page of attempts into up to three keys.
 *
 * @throws WebhookInputError
 */
function decodeCursor(cursor: unknown): AttemptPosition[] {
  return String(cursor)
    .split('-', 3)
    .map((part) => {
      const [id = '', ms = ''] = part.split('.');
      const isValid = messageIdPattern.test(id) && /^\d{1,15}$/.test(ms) && Number(ms) <= Date.parse(highestKey[1]);
      if (isValid) return [uuidOf(id), new Date(Number(ms)).toISOString()];
      throw new WebhookInputError('cursor', 'the `next` of another page', 'before');
    });
}
