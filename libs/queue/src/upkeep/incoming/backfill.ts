// A handler that has subscribed automatically gets the events that it has missed before. The subscription commits
// first, and the backfill follows in steps, because only that order sees every event without blocking the recorders:
//
// 1. A transaction that has recorded an event before the subscription adds no delivery at its commit. So the backfill
//    waits for those transactions, and then reads the events.
// 2. The handler's backlog isn't prepared until then, so that newer events don't overtake the missed ones.
// 3. Above READ COMMITTED, an older transaction doesn't see the subscription even if it records later. Most such
//    transactions never record, such as a backup, so the handler waits only briefly for them. If one remains, the events
//    are read again after its end.

import type { LocalHandler } from '../../channels/registry/known-handlers';
import type { SqlRunner } from '../../database/connections/named-sql';
import {
  type BackfillProgress,
  type BackfillRow,
  queueMissedSql,
  readBackfillSql,
  saveBackfillSql,
} from './backfill.sql';
import { lockHandlerSql } from './prepare.sql';

/** How long a handler waits for older snapshots before it gets its missed events, in ms. */
const snapshotWaitMs = 10_000;

/**
 * The result of a step of a backfill.
 *
 * - `advanced`: the step has read events, and the next round continues
 * - `idle`: the backfill has ended, or only has to read the events again later. The backlog can be prepared
 */
export type BackfillResult = 'advanced' | 'idle';

/**
 * Runs one step of a handler's backfill in the transaction of `run`, under the lock that also excludes purges.
 *
 * @returns undefined if the backfill and the backlog must wait for another transaction
 */
export async function advanceBackfill(
  run: SqlRunner,
  schema: string,
  { channel, name: handler }: LocalHandler,
): Promise<BackfillResult | undefined> {
  const [lock] = await run<{ locked: boolean }>(lockHandlerSql(schema), [channel, handler]);
  if (!lock!.locked) return undefined;
  const [row]: BackfillRow[] = await run(readBackfillSql, { channel, handler });
  if (!row) return 'idle';
  const { destinations, horizon, ageMs, hasOlderWriter, hasOlderSnapshot } = row;
  const { beganAtAgeMs = ageMs, hasPassed = false } = row.progress;
  const withoutPass: BackfillProgress = { horizon, beganAtAgeMs, hasPassed };
  const save = (progress: BackfillProgress | null): Promise<unknown> =>
    run(saveBackfillSql, { channel, destinations, progress: progress && JSON.stringify(progress) });

  if (!row.progress.pass) {
    // The handler has its missed events. The last pass waits for the older transactions, but the backlog doesn't (3).
    if (hasPassed && (hasOlderWriter || hasOlderSnapshot)) return 'idle';
    // The first pass waits for older writers (1), and briefly for older snapshots (3).
    const hasWaitedForSnapshots = ageMs - beganAtAgeMs >= snapshotWaitMs;
    if (hasOlderWriter || (hasOlderSnapshot && !hasWaitedForSnapshots)) {
      // The first step stores the horizon, so that later ones wait for the same transactions.
      if (!row.progress.horizon) await save(withoutPass);
      return undefined;
    }
  }
  const { afterId, isLast } = row.progress.pass ?? { afterId: row.lowestId, isLast: !hasOlderSnapshot };
  const [next]: { afterId: string | null }[] = await run(queueMissedSql, { channel, handler, afterId });
  // After a pass has read its last event, the backfill ends, unless an older snapshot existed when the pass began.
  if (next!.afterId === null) await save(isLast ? null : { ...withoutPass, hasPassed: true });
  else await save({ ...withoutPass, pass: { afterId: next!.afterId, isLast } });
  return 'advanced';
}
