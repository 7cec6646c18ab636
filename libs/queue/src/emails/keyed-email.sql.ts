import { emailHandlersChannel, storedDedupeKey } from '../core/delivery/handler-rows';
import { queuedEmailHandler } from '../core/delivery/email-rows';
import { GuardedStatement, isOpen } from '../database/connections/guarded-statement';
import { numberParameters, orderValues } from '../database/connections/named-sql';
import { storyParameters, storySql } from '../recording/story/story.sql';
import type { KeyedEvent } from '../recording/record/event-row';
import { dedupedValues, insertDedupedSql, insertManyValues } from '../recording/record/insert.sql';

/** The rows of a queued email that has a dedupe key. */
export interface KeyedEmail extends KeyedEvent {
  /**
   * The digests of the dedupe key and of the first recipient, one pair for each encryption key. The first pair is
   * stored. `to` is null for an email without an address.
   */
  readonly keyDigests: readonly { readonly key: string; readonly to: string | null }[];
  /** The encrypted email, in base64. */
  readonly sealed: string;
}

const parameters = ['token', 'keys', 'recipientKey', 'delivery', 'eventId', 'sealed', 'events', 'others'] as const;

/**
 * Inserts an email's delivery, body and event if its dedupe key is free, and otherwise nothing, because no documented
 * role could delete the body again. It returns the `KeyHolder`, or no row if a transaction has committed the key during
 * the statement.
 *
 * A key is per recipient. Its first email stores the key alone, which is what 1.9.0 looks for. Emails to other
 * recipients store it together with their address.
 *
 * The delivery's `dedupe_digest` is the id of its event, because a role that only records can't read `event_id`.
 */
export function insertKeyedEmail(schema: string): GuardedStatement {
  const recordEvent = `${schema}.record_many($token::text, $events::text, $others::text)`;
  const delivery = `(CASE WHEN EXISTS (SELECT FROM found)
      THEN jsonb_set($delivery::text::jsonb, '{0,dedupe_key}', to_jsonb($recipientKey::text))::text
      ELSE $delivery::text END)`;
  const parts = `found AS MATERIALIZED (
  SELECT d.id, d.dedupe_digest, d.payload->>'toHash' IS NOT DISTINCT FROM given.to_hash AS is_same_recipient
    FROM json_to_recordset($keys::text::json) AS given (dedupe_key text, to_hash text)
   CROSS JOIN LATERAL (
      SELECT d.id, d.dedupe_digest, d.payload FROM ${schema}.deliveries d
       WHERE d.channel = '${emailHandlersChannel}' AND d.dedupe_key = given.dedupe_key OFFSET 0) d
   WHERE ${isOpen('$token')}
), holder AS (
  SELECT id, dedupe_digest FROM found WHERE is_same_recipient
), inserted AS (${insertDedupedSql(schema, delivery, `${isOpen('$token')} AND NOT EXISTS (SELECT FROM holder)`)}
), stored AS (
  INSERT INTO ${schema}.queued_emails (event_id, sealed)
  SELECT $eventId::text::uuid, decode($sealed::text, 'base64') FROM inserted
), recorded AS MATERIALIZED (
  SELECT id, $eventId::text AS event_id, ${storySql(schema, 'record_story', recordEvent)} AS answer FROM inserted
)`;
  return new GuardedStatement(numberParameters([...parameters, ...storyParameters.record_story], parts), {
    rows: `SELECT id, event_id AS "eventId" FROM recorded UNION ALL SELECT id, dedupe_digest FROM holder`,
  });
}

/** Builds the parameters of {@link insertKeyedEmail}. */
export function keyedEmailValues(token: string | null, email: KeyedEmail): (string | null)[] {
  const { eventId } = email.delivery;
  const keys = email.keyDigests.map(({ key, to }) => ({
    alone: storedDedupeKey(queuedEmailHandler, key),
    withRecipient: storedDedupeKey(queuedEmailHandler, `${key}.${to ?? ''}`),
    to,
  }));
  const lookups = keys.flatMap(({ alone, withRecipient, to }) =>
    [alone, withRecipient].map((key) => ({ dedupe_key: key, to_hash: to })),
  );
  const draft = { ...email.delivery.draft, dedupeKey: keys[0]!.alone, dedupeDigest: eventId };
  const [, delivery] = dedupedValues(token, [{ ...email.delivery, draft }]);
  const [, events, others] = insertManyValues(token, email.events, email.others);
  const named = {
    token,
    keys: JSON.stringify(lookups),
    recipientKey: keys[0]!.withRecipient,
    delivery: delivery!,
    eventId,
    sealed: email.sealed,
    events: events!,
    others: others!,
  };
  return [...orderValues(parameters, named), ...email.story.values];
}
