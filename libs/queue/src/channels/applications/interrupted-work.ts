import type { Channel } from '../registry/channel-registry';
import { codeOf } from '../../database/connections/connection-errors';
import { leaseLength } from '../../core/delivery/claim-token';
import { handlerNameSql, isHandlerChannelSql } from '../../core/delivery/handler-rows';
import { inEachIndex } from '../../core/delivery/states.sql';
import { shutdownHooksAdvice } from '../../core/process/shutdown-hooks';
import { NamedSql, type SqlRunner } from '../../database/connections/named-sql';

/**
 * How many deliveries the search for interrupted attempts reads from the front of each index. It needs a limit, because
 * no index covers leases.
 */
const maxRowsPerIndex = 2_000;

/** Another process that sends one of our channels, and counts as live. */
interface Peer {
  readonly pid: number;
  /** Whether the process belongs to the same application and host as this one. */
  readonly isLocal: boolean;
  /** The time since the process started, in seconds. */
  readonly age: number;
  /** Whether the process has reported that it has no shutdown hooks. */
  readonly lacksHooks: boolean;
}

/**
 * Selects the other live processes that send a channel of this one, newest first.
 *
 * $1 the id of this process
 */
const livePeersSql = (schema: string): string => `
SELECT p.pid, (p.application, p.host) = (own.application, own.host) AS "isLocal",
       date_part('epoch', now() - p.started_at) AS age, p.has_shutdown_hooks IS FALSE AS "lacksHooks"
  FROM ${schema}.delivery_processes own
  JOIN ${schema}.delivery_processes p ON p.id <> own.id AND p.channels && own.channels
 WHERE own.id = $1 AND p.stopped_at IS NULL AND p.live_until > now()
 ORDER BY p.started_at DESC`;

/** The deliveries of one channel or handler that were leased before this process started. */
interface LeasedDeliveries {
  readonly channel: string;
  readonly handler: string | null;
  readonly count: number;
  /** When the last of these leases expires. */
  readonly until: Date;
}

/** Counts the deliveries whose lease began before this process did, by channel and handler. */
const earlierLeasesSql = new NamedSql(['processId', 'channels', 'leasesMs'], (schema) => {
  const fronts = inEachIndex(
    ({ where, order }) => `SELECT d.id, d.destination, d.claim_token, d.lease_expires_at, d.crashes
      FROM ${schema}.deliveries d WHERE d.channel = c.channel AND ${where} ORDER BY ${order} LIMIT ${maxRowsPerIndex}`,
  );
  return `
SELECT c.channel, CASE WHEN ${isHandlerChannelSql('c.channel')} THEN ${handlerNameSql('d.destination')} END AS handler,
       count(*)::integer, greatest(max(d.lease_expires_at), now()) AS until
  FROM unnest($channels::text[], $leasesMs::float8[]) AS c (channel, lease) CROSS JOIN LATERAL (${fronts}) d
 WHERE d.claim_token IS NOT NULL
   AND d.lease_expires_at - ${leaseLength('c.lease', 'd.crashes = 1')}
        < (SELECT p.started_at FROM ${schema}.delivery_processes p WHERE p.id = $processId)
 GROUP BY 1, 2 ORDER BY 1, 2`;
});

/** Whether a process that the database lists as live has in fact exited. This is only known on the same host. */
function hasExited({ pid, isLocal, age }: Peer): boolean {
  if (!isLocal) return false;
  // A restarted container gives its process the same pid.
  if (pid === process.pid) return age > process.uptime();
  try {
    // Signal 0 is not sent. It only checks that the process exists.
    return !process.kill(pid, 0);
  } catch (error) {
    return codeOf(error) === 'ESRCH';
  }
}

/** Describes leased deliveries in a warning, such as `handler "crm" (3 deliveries)`. */
function describeLeased({ channel, handler, count }: LeasedDeliveries): string {
  const kind = handler === null ? 'channel' : 'handler';
  const noun = count === 1 ? 'delivery' : 'deliveries';
  return `${kind} ${JSON.stringify(handler ?? channel)} (${count} ${noun})`;
}

/**
 * Returns a warning for the start of a process, if its predecessor on this host ended in the middle of attempts. Those
 * deliveries wait for their leases to expire, which would otherwise look as if no worker ran.
 *
 * @param id the id of this process, which must have reported itself
 * @param channels the channels that this process sends
 */
export async function describeInterruptedWork(
  run: SqlRunner,
  schema: string,
  id: string,
  channels: readonly Channel[],
): Promise<string | undefined> {
  const peers = await run<Peer>(livePeersSql(schema), [id]);
  const ended = peers.find(hasExited);
  if (!ended) return undefined;
  const leased: LeasedDeliveries[] = await run(earlierLeasesSql, {
    processId: id,
    channels: channels.map(({ name }) => name),
    leasesMs: channels.map(({ lease }) => lease),
  });
  if (leased.length === 0) return undefined;
  const until = new Date(Math.max(...leased.map((group) => group.until.getTime())));
  // A lease doesn't name its process.
  const verb = peers.every(hasExited) ? 'interrupted' : 'may have interrupted';
  return (
    `An earlier process (pid ${ended.pid}) ended without shutting down. That ${verb} ${leased.map(describeLeased).join(', ')}. ` +
    `Interrupted deliveries run again when their leases end, by ${until.toISOString()}. ` +
    (ended.lacksHooks ? shutdownHooksAdvice : 'It has crashed or was killed, so look at the end of its log.')
  );
}
