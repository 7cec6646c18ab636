// Finds production processes that take each other's deliveries. A start refuses only a newcomer, so a conflict that
// exists already would otherwise last.
import { ignoreOldProcessesSetting } from './old-processes.sql';

/**
 * Selects a sentence about a conflict between production processes. The sender of an ended process counts too, because
 * a nightly job is rarely live. Older tables lack `email_sender`.
 */
const conflictSql = (quoted: string): string => `
WITH report AS MATERIALIZED (
  SELECT DISTINCT application, application_schema AS own_schema, to_jsonb(p)->>'email_sender' AS sender, may_send,
         channels, handlers, live_until > clock_timestamp() AS is_live
    FROM ${quoted}.delivery_processes p WHERE is_production
), runner AS MATERIALIZED (
  SELECT DISTINCT r.application, r.own_schema, r.is_live, w.channel, w.title
    FROM report r, LATERAL (
      SELECT h.channel, format('handler "%s"', h.name) AS title
        FROM jsonb_to_recordset(r.handlers) AS h (channel text, name text, runs boolean) WHERE h.runs
      UNION ALL
      SELECT c, format('channel "%s"', c) FROM unnest(r.channels) c WHERE c NOT IN ('handlers', 'email.handlers')) w
   WHERE r.may_send
)
SELECT format('"%s" with the schema "%s" and "%s" with the schema "%s" both run the %s.',
              a.application, a.own_schema, b.application, b.own_schema, a.title)
  FROM runner a JOIN runner b ON (b.channel, b.title) = (a.channel, a.title) AND a.own_schema < b.own_schema
 WHERE a.is_live AND b.is_live
 UNION ALL
SELECT format('"%s" with the sender "%s" and "%s" with the sender "%s" both queue emails.',
              a.application, a.sender, b.application, b.sender)
  FROM report a JOIN report b ON a.application < b.application AND a.sender <> b.sender
 WHERE EXISTS (SELECT FROM runner r
                WHERE r.application IN (a.application, b.application) AND r.title = 'handler "email-queue"')
   -- Applications that have had the same sender are in the middle of changing it.
   AND NOT EXISTS (SELECT FROM report x JOIN report y ON y.sender = x.sender
                    WHERE (x.application, y.application) = (a.application, b.application))
 ORDER BY 1 LIMIT 1`;

const refusalAdvice =
  'So they take deliveries from each other. Give one its own database, or its own tables with the option schema of ' +
  'DeliveriesModule. If they are services of one application, let only one run that work, and give them the same sender. ' +
  `If one is gone, or you have corrected it, run "npx nest-deliveries migrate --ignore-old-processes", or first "SET ${ignoreOldProcessesSetting} = on".`;

/** Throws an error with the code `55006` while two environments or applications take each other's deliveries. */
export const refuseSharedTables = (quoted: string): string => `DO $shared$
DECLARE problem text;
BEGIN
  IF to_regclass('${quoted}.delivery_processes') IS NULL
     OR nullif(current_setting('${ignoreOldProcessesSetting}', true), '')::boolean THEN
    RETURN;
  END IF;
  problem := (${conflictSql(quoted)});
  IF problem IS NOT NULL THEN RAISE object_in_use USING MESSAGE = problem || ' ${refusalAdvice}'; END IF;
END $shared$`;
