import type { Channel } from '../channel/channel-registry';
import { codeOf } from '../database/connection-errors';
import type { WorkerStatement } from '../database/worker-database';
import { handlerNameSql, ofHandlers } from '../delivery/handler-rows';
import { inEachIndex } from '../delivery/states.sql';
import { shutdownHooksAdvice } from '../process/shutdown-hooks';

/** No index has the leases, so only this many deliveries are read from the front of each. */
const mostRead = 2_000;

/** Another process that sends one of our channels, and counts as live. */
interface Peer {
  readonly pid: number;
  /** It belongs to the same application and host. */
  readonly isLocal: boolean;
  /** In seconds. */
  readonly age: number;
  readonly lacksHooks: boolean;
}

/** $1 the id of this process */
const peersSql = (schema: string): string => `
SELECT p.pid, (p.application, p.host) = (own.application, own.host) AS "isLocal", date_part('epoch', now() - p.started_at) AS age,
       p.has_shutdown_hooks IS FALSE AS "lacksHooks"
  FROM ${schema}.delivery_processes own JOIN ${schema}.delivery_processes p ON p.id <> own.id AND p.channels && own.channels
 WHERE own.id = $1 AND p.stopped_at IS NULL AND p.live_until > now()
 ORDER BY p.started_at DESC`;

interface Leased {
  readonly channel: string;
  readonly handler: string | null;
  readonly count: number;
  readonly until: Date;
}

/** Deliveries whose lease began before this process did. $1 the id of this process · $2 channels · $3 their leases in ms */
function leasedSql(schema: string): string {
  const fronts = inEachIndex(
    ({ where, order }) => `SELECT d.destination, d.claim_token, d.lease_expires_at FROM ${schema}.deliveries d
      WHERE d.channel = c.channel AND ${where} ORDER BY ${order} LIMIT ${mostRead}`,
  );
  return `
SELECT c.channel, CASE WHEN ${ofHandlers('c.channel')} THEN ${handlerNameSql('d.destination')} END AS handler,
       count(*)::integer, greatest(max(d.lease_expires_at), now()) AS until
  FROM unnest($2::text[], $3::float8[]) AS c (channel, lease) CROSS JOIN LATERAL (${fronts}) d
 WHERE d.claim_token IS NOT NULL
   AND d.lease_expires_at - c.lease * interval '1 ms' < (SELECT p.started_at FROM ${schema}.delivery_processes p WHERE p.id = $1)
 GROUP BY 1, 2 ORDER BY 1, 2`;
}

function hasEnded({ pid, isLocal, age }: Peer): boolean {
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

const inWords = ({ channel, handler, count }: Leased): string =>
  `${handler === null ? 'channel' : 'handler'} ${JSON.stringify(handler ?? channel)} (${count} ${count === 1 ? 'delivery' : 'deliveries'})`;

/**
 * A warning for the start of a process, if its predecessor on this host has ended in the middle of attempts. Their
 * deliveries wait for their leases, which would otherwise look as if no worker ran.
 *
 * @param id of this process, which has reported itself
 * @param channels those that it sends
 */
export async function describeInterruptedWork(
  run: WorkerStatement,
  schema: string,
  id: string,
  channels: readonly Channel[],
): Promise<string | undefined> {
  const peers = await run<Peer>(peersSql(schema), [id]);
  const ended = peers.find(hasEnded);
  if (!ended) return undefined;
  const leased = await run<Leased>(leasedSql(schema), [
    id,
    channels.map(({ name }) => name),
    channels.map(({ lease }) => lease),
  ]);
  if (leased.length === 0) return undefined;
  const until = new Date(Math.max(...leased.map((each) => each.until.getTime())));
  // A lease doesn't name its process.
  const verb = peers.every(hasEnded) ? 'interrupted' : 'may have interrupted';
  return (
    `An earlier process (pid ${ended.pid}) ended without shutting down. That ${verb} ${leased.map(inWords).join(', ')}. ` +
    `Interrupted deliveries run again when their leases end, by ${until.toISOString()}. ` +
    (ended.lacksHooks ? shutdownHooksAdvice : 'It has crashed or was killed, so look at the end of its log.')
  );
}
