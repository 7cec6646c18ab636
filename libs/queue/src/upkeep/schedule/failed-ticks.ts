// A claim ends a failing tick when the next one replaces it, but that single statement records no reactions. It passes
// the streak of failures on to the new tick, whose worker records `gaveUp` before the run. The streak remembers that, so
// a crash neither loses nor repeats the reaction, and a schedule that fails every minute causes only one.
import { isReplacedTickSql, isTick } from '../../core/delivery/handler-rows';
import type { Delivery } from '../../core/delivery/delivery';
import { NamedSql } from '../../database/connections/named-sql';
import type { Reactions } from '../../recording/reactions/reactions';

/** Marks the streak of the tick `$id` as given up, and returns its last failed tick, unless it was marked before. */
const giveUpStreakSql = new NamedSql(
  ['id', 'channel', 'destination'],
  (schema) => `
WITH last_failed AS MATERIALIZED (
  SELECT d.id, d.settled_at FROM ${schema}.deliveries d
   WHERE d.status = 'failed' AND d.channel = $channel AND d.destination = $destination AND ${isReplacedTickSql}
   ORDER BY d.settled_at DESC LIMIT 1
)
SELECT id FROM last_failed WHERE ${schema}.give_up_streak($id::uuid, settled_at)`,
);

/**
 * Records `gaveUp` for the failing tick that this delivery has replaced, once until a tick succeeds. It sends no
 * statement unless the delivery is a tick whose handler has such a reaction.
 */
export async function reactToReplacedTick(reactions: Reactions, delivery: Delivery): Promise<void> {
  const cause = isTick(delivery) ? reactions.findForFailure(delivery) : undefined;
  if (!cause) return;
  const { id, channel, destination } = delivery;
  await reactions.runAndRecord(giveUpStreakSql, { id, channel, destination }, (rows: { id: string }[]) =>
    rows.map((failed) => ({ ...cause, id: failed.id })),
  );
}
