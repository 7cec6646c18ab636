// `sendMail` writes the email and its event with one statement. If a channel's keys or queries need more, the email is
// in the first. A worker therefore never finds an event without its email.
import {
  emailHandlersChannel,
  isOpen,
  queuedEmailHandler,
  type RowKey,
  type RowKind,
  storedDedupeKey,
} from '../../../queue/src';

/** Defines `found`, the deliveries that have one of the keys, and `holder`, those that also have the recipient. */
const findHolderSql = (schema: string): string => `found AS MATERIALIZED (
  SELECT d.id, d.dedupe_digest, d.payload->>'toHash' IS NOT DISTINCT FROM given.to_hash AS is_same_recipient
    FROM json_to_recordset($keys::text::json) AS given (dedupe_key text, to_hash text)
   CROSS JOIN LATERAL (
      SELECT d.id, d.dedupe_digest, d.payload FROM ${schema}.deliveries d
       WHERE d.channel = '${emailHandlersChannel}' AND d.dedupe_key = given.dedupe_key OFFSET 0) d
   WHERE ${isOpen('$token')}
), holder AS (
  SELECT id, dedupe_digest FROM found WHERE is_same_recipient
)`;

/**
 * How the queue inserts an email in one statement with its event. A row's content is the encrypted email, in base64.
 *
 * A dedupe key is per recipient. Its first email stores the key alone, and emails to other recipients store it together
 * with their address. Every release must choose the same form, or the unique index would let two releases both queue an
 * email at the same moment.
 */
export const queuedEmailRows: RowKind = {
  callName: 'sendMail',
  noun: 'email',
  logContext: 'Email',
  insertSql: (schema) => `
  INSERT INTO ${schema}.queued_emails (event_id, sealed)
  SELECT $rowEventId::text::uuid, decode($rowContent::text, 'base64')`,
  dedupe: {
    owner: { channel: emailHandlersChannel, lane: queuedEmailHandler },
    parameters: ['keys', 'recipientKey'],
    findHolderSql,
    deliverySql: `(CASE WHEN EXISTS (SELECT FROM found)
      THEN jsonb_set($delivery::text::jsonb, '{0,dedupe_key}', to_jsonb($recipientKey::text))::text
      ELSE $delivery::text END)`,
  },
};

/**
 * Returns the dedupe key of an email for {@link queuedEmailRows}.
 *
 * @param digests the digests of the caller's key and of the first recipient, one pair for each encryption key. The
 *   first pair is stored. `to` is null for an email without an address
 */
export function emailRowKey(digests: readonly { readonly key: string; readonly to: string | null }[]): RowKey {
  const keys = digests.map(({ key, to }) => ({
    alone: storedDedupeKey(queuedEmailHandler, key),
    withRecipient: storedDedupeKey(queuedEmailHandler, `${key}.${to ?? ''}`),
    to,
  }));
  const lookups = keys.flatMap(({ alone, withRecipient, to }) =>
    [alone, withRecipient].map((key) => ({ dedupe_key: key, to_hash: to })),
  );
  return { stored: keys[0]!.alone, values: { keys: JSON.stringify(lookups), recipientKey: keys[0]!.withRecipient } };
}
