import type { MessageSummary, WebhookPage } from './message-views';

const columns = [
  'message_id',
  'created_at_utc',
  'event_type',
  'subject',
  'key',
  'endpoint_id',
  'endpoint_description',
  'state',
  'next_attempt_at_utc',
];

/**
 * Where a spreadsheet would begin a formula: at the start of a cell, also with full-width signs. Where the separator of
 * lists is a semicolon or a tab, it ignores our quotes, and begins cells within ours.
 */
const formulaStart = /(?<=^|[;\t\r\n])(?=[\s"\p{Cc}\p{Cf}]*[=+\-@＝＋－＠])|^(?=[\t\r\n])/gu;

function cellOf(text: string): string {
  const inert = text.replaceAll(formulaStart, "'");
  return /[",;\s]/.test(inert) ? `"${inert.replaceAll('"', '""')}"` : inert;
}

const lineOf = (cells: readonly string[]): string => `${cells.map(cellOf).join(',')}\r\n`;

/** Spreadsheets read this as a time, but not the ISO format. */
const timeOf = (at: Date | undefined): string => at?.toISOString().slice(0, 19).replace('T', ' ') ?? '';

/**
 * A line for each message at each endpoint, as in RFC 4180. It reads a page whenever the last one has been taken, and
 * holds no connection in between.
 *
 * @param descriptions by endpoint
 */
export async function* messagesAsCsv(
  first: WebhookPage<MessageSummary>,
  pageAt: (before: string) => Promise<WebhookPage<MessageSummary>>,
  descriptions: ReadonlyMap<string, string>,
): AsyncGenerator<string> {
  // Without the byte order mark, Excel doesn't read UTF-8.
  yield `\ufeff${lineOf(columns)}`;
  for (let page = first; ; page = await pageAt(page.next)) {
    const lines = page.items.flatMap(({ id, createdAt, type, subject = '', key = '', endpoints }) => {
      const message = [id, timeOf(createdAt), type, subject, key];
      if (endpoints.length === 0) return [lineOf([...message, '', '', '', ''])];
      return endpoints.map(({ endpointId, state, nextAttemptAt }) =>
        lineOf([...message, endpointId, descriptions.get(endpointId) ?? '', state, timeOf(nextAttemptAt)]),
      );
    });
    if (lines.length > 0) yield lines.join('');
    if (page.next === undefined) return;
  }
}
