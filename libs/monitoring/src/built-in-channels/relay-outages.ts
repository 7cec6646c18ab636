import { emailHandlersChannel } from '../../../queue/src';
import { isOfTransportSql, readFailure } from '../errors/error-cause';

/*
 * Workers report the health of each email handler in a separate row. But the receiver of an email is the relay or
 * provider, which all those handlers share, so readers fold the rows whose errors come from it.
 */

/** The errors of SMTP connections that have no cause in `error-cause.ts`. */
const smtpErrorPattern = /^(timeout:|starttls:|E(SOCKET|DNS|TLS|PROTOCOL)$)/;

/** Whether an email handler's stored error comes from the relay or the way to it, and not from the handler's code. */
export function isRelayError(channel: string | null | undefined, error: string | null | undefined): boolean {
  if (channel !== emailHandlersChannel || !error) return false;
  return readFailure(error).cause !== 'other' || smtpErrorPattern.test(error);
}

/** SQL condition: the receiver `r` is an email handler that fails with an error of the relay. It is never null. */
export const failsAtRelay = (r: string): string => `
  (${r}.channel || '' = '${emailHandlersChannel}' AND ${r}.failing_since IS NOT NULL
   AND (${isOfTransportSql(`${r}.last_error`)} OR ${r}.last_error ~ '${smtpErrorPattern.source}')) IS TRUE`;

/**
 * A query that sums up the rows of all email handlers into one, with the columns of `delivery_receivers`. The handlers
 * fail together from their first failure after the last success of any of them.
 *
 * @param counts an SQL condition on the row `h` of a failing handler: its failures count
 */
export function allEmailHandlersSql(schema: string, counts = 'true'): string {
  const ifFailing = `FILTER (WHERE h.is_failing AND ${counts})`;
  return `
  SELECT min(greatest(h.failing_since, h.any_success_at)) ${ifFailing} AS failing_since,
         sum(h.failures) ${ifFailing} AS failures,
         (bool_or(h.errors_differ) ${ifFailing}
          OR count(DISTINCT h.last_error) ${ifFailing} > 1) IS TRUE AS errors_differ,
         max(h.last_success_at) AS last_success_at,
         max(h.last_failure_at) AS last_failure_at,
         max(h.last_retry_at) AS last_retry_at,
         (array_agg(h.last_error ORDER BY h.last_failure_at DESC NULLS LAST))[1] AS last_error
    FROM (SELECT h.*,
                 max(h.last_success_at) OVER () AS any_success_at,
                 h.failing_since IS NOT NULL
                   AND h.last_failure_at > coalesce(max(h.last_success_at) OVER (), '-infinity') AS is_failing
            FROM ${schema}.delivery_receivers h
           WHERE h.channel = '${emailHandlersChannel}') h`;
}
