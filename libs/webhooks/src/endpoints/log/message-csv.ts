import type { MessageSummary, WebhookPage } from '../message/message-views';

/** How many messages an export reads at a time. */
export const messagesPerChunk = 500;

const csvHeader = [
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
 * Matches where a spreadsheet would begin a formula: at the start of a cell, also with full-width signs. If its list
 * separator is a semicolon or a tab, it ignores our quotes, and begins cells within ours.
 */
const formulaStartPattern = /(?<=^|[;\t\r\n])(?=[\s"\p{Cc}\p{Cf}]*[=+\-@＝＋－＠])|^(?=[\t\r\n])/gu;

/** Quotes a CSV cell, and keeps spreadsheets from running it as a formula. */
function toCsvCell(text: string): string {
  const inert = text.replaceAll(formulaStartPattern, "'");
  return /[",;\s]/.test(inert) ? `"${inert.replaceAll('"', '""')}"` : inert;
}

const toCsvLine = (cells: readonly string[]): string => `${cells.map(toCsvCell).join(',')}\r\n`;

/** Formats a time in UTC so that spreadsheets recognize it. They don't recognize the ISO format. */
const toSpreadsheetTime = (at: Date | undefined): string => at?.toISOString().slice(0, 19).replace('T', ' ') ?? '';

/** Returns a line for each endpoint of a message. A message without any has one line. */
function messageLines(
  {
    id,
    createdAt,
    type,
    subject = '',
    key = '',
    endpoints,
    acceptedByRemoved = [],
    notSentToRemoved = [],
  }: MessageSummary,
  descriptions: ReadonlyMap<string, string>,
): string[] {
  const message = [id, toSpreadsheetTime(createdAt), type, subject, key];
  const atEndpoints = [
    ...endpoints.map(({ endpointId, state, nextAttemptAt }) => [
      endpointId,
      descriptions.get(endpointId) ?? '',
      state,
      toSpreadsheetTime(nextAttemptAt),
    ]),
    ...acceptedByRemoved.map((endpointId) => [endpointId, '', 'accepted', '']),
    ...notSentToRemoved.map((endpointId) => [endpointId, '', 'not_sent', '']),
  ];
  return (atEndpoints.length > 0 ? atEndpoints : [['', '', '', '']]).map((cells) => toCsvLine([...message, ...cells]));
}

/**
 * Yields a CSV file as in RFC 4180, with a line for each message at each endpoint. It reads the next page when the last
 * one has been consumed, and holds no connection in between.
 *
 * @param descriptions the endpoints' descriptions, by id
 */
export async function* messagesAsCsv(
  first: WebhookPage<MessageSummary>,
  readPage: (before: string) => Promise<WebhookPage<MessageSummary>>,
  descriptions: ReadonlyMap<string, string>,
): AsyncGenerator<string> {
  // Without the byte order mark, Excel doesn't read UTF-8.
  yield `\ufeff${toCsvLine(csvHeader)}`;
  for (let page = first; ; page = await readPage(page.next)) {
    const lines = page.items.flatMap((message) => messageLines(message, descriptions));
    if (lines.length > 0) yield lines.join('');
    if (page.next === undefined) return;
  }
}
