import { webhookErrors, webhooksChannel } from '../../../../queue/src';
import { recentFailuresMs } from '../../judging/situation/thresholds';

/** The errors of webhooks for which the application is at fault, and not the customer's endpoint. */
export const ownWebhookErrors = {
  format: [webhookErrors.formatFailed],
  decryption: [webhookErrors.storageKeyMissing, webhookErrors.sealBroken],
  crash: ['crashed'],
} as const;

/** Counts the failed webhooks that have such an error, as `LostWebhooks`. It only reads their entries in an index. */
export const lostWebhooksSql = (schema: string): string => `
SELECT own.error, d.*
  FROM unnest('{${Object.values(ownWebhookErrors).flat().join()}}'::text[]) AS own (error)
 CROSS JOIN LATERAL (
   SELECT count(*)::integer AS failed,
          (count(*) FILTER (
            WHERE coalesce(d.settled_at, d.created_at) >= now() - interval '1 day'))::integer AS "failedLately",
          (count(*) FILTER (
            WHERE coalesce(d.settled_at, d.created_at) > now() - interval '${recentFailuresMs} ms'))::integer
            AS "failedJustNow",
          min(coalesce(d.settled_at, d.created_at)) AS since
     FROM ${schema}.deliveries d
    WHERE d.status = 'failed'
      AND d.channel = '${webhooksChannel}'
      AND d.last_error = own.error) d
 WHERE d.failed > 0`;
