import type { Claimer, Scanned } from '../claim/claimer';
import { emailHandlersChannel } from '../delivery/handler-rows';
import type { ScanPath } from '../delivery/row';

/** How many batches of due emails are made ready between two scans. Each takes about 25 ms, in which nothing is claimed. */
const maxEmailBatches = 10;

/**
 * Does what a scan has asked for: makes due deliveries ready, puts those behind blocking heads to sleep, parks those of
 * held lanes, and wakes those whose hold is over.
 *
 * @param onError called instead of throwing; the other chores are still done
 * @returns `readied`: the paths on which deliveries have become ready. `woken` is undefined if it didn't try
 */
export async function doChores(
  claimer: Claimer,
  channel: string,
  { becameDue, holdsOver, visits }: Scanned,
  onError: (error: unknown) => undefined,
): Promise<{ readied: readonly ScanPath[]; parked: number; woken: number | undefined }> {
  const readied = (becameDue && (await makeReady(claimer, channel).catch(onError))) || [];
  await claimer.putToSleep(channel, visits).catch(onError);
  const parked = (await claimer.park(channel, visits).catch(onError)) ?? 0;
  return { readied, parked, woken: holdsOver ? await claimer.wakeParked(channel).catch(onError) : undefined };
}

/**
 * Batches follow the due times, whatever the lane. With a scan after each batch, the retries of a newsletter would take
 * many turns after an outage of the relay before any scan sees the retry of a password reset.
 */
async function makeReady(claimer: Claimer, channel: string): Promise<ScanPath[]> {
  const maxBatches = channel === emailHandlersChannel ? maxEmailBatches : 1;
  const readied = new Set<ScanPath>();
  for (let batch = 0; batch < maxBatches; batch += 1) {
    const paths = await claimer.makeReady(channel);
    if (paths.length === 0) {
      break;
    }
    for (const path of paths) {
      readied.add(path);
    }
  }
  return [...readied];
}
