import type { OwnDatabase } from '../../../../queue/src';
import { allChannelsSql } from '../../core/sql/pairs.sql';
import { countText } from '../../judging/situation/text/line-parts';
import { noteVerdict, type Verdict } from '../../judging/doctor/finding';

/** What the application lacked and what to do about it, by the error with which its emails were cancelled. */
const causes = {
  no_mailer: { lacked: 'a mailer', cure: 'Import MailerModule' },
  no_relay: { lacked: 'a relay', cure: 'Set the option url or transport of EmailModule' },
} as const;

/** A row of `cancelledEmailsSql`. */
interface CancelledEmails {
  readonly channel: string;
  readonly error: keyof typeof causes;
  readonly count: number;
}

/** Counts the cancelled deliveries of each channel that have one of these errors. $1 further channels · $2 errors */
const cancelledEmailsSql = (schema: string): string => `
WITH RECURSIVE ${allChannelsSql(schema)}
SELECT channel.name AS channel, cause.error, cancelled.count
  FROM channel
 CROSS JOIN unnest($2::text[]) AS cause (error)
 CROSS JOIN LATERAL (
   SELECT count(*)::integer
     FROM ${schema}.deliveries d
    WHERE d.status = 'cancelled' AND d.channel = channel.name AND d.last_error = cause.error) cancelled
 WHERE cancelled.count > 0
 ORDER BY 1, 2`;

/**
 * Reports the emails that were cancelled because nothing could send them. They are only notes, since an application may
 * have no relay on purpose, as in development.
 */
export async function checkCancelledEmails(database: OwnDatabase, schema: string): Promise<Verdict[]> {
  const rows = await database.rows<CancelledEmails>(cancelledEmailsSql(schema), [[], Object.keys(causes)]);
  return rows.map(({ channel, error, count }) =>
    noteVerdict({
      problem: `${countText(count, 'email', 'emails')} of ${channel} ${count === 1 ? 'was' : 'were'} cancelled for lack of ${causes[error].lacked}.`,
      action: `${causes[error].cure}, and then run "npx nest-deliveries retry --status cancelled --error ${error}".`,
    }),
  );
}
