import { isUncheckedCopy } from '../../database/connections/copies.sql';
import { claimable, laneConditions, unleased } from '../../core/delivery/row';
import { everyChannel, isPauseInForce } from '../../channels/pause/pauses.sql';
import { anyLaneDue } from '../../channels/pause/lane-row.sql';
import { anyBecameDue, readyInKey, readyInLane } from './ready.sql';

/**
 * Checks which claims might find something. An idle worker polls with this statement instead of three claims. It leaves
 * pauses, holds and the order of keys to the claims. Without `OFFSET 0`, PostgreSQL may answer an EXISTS for all
 * channels from a hash of the whole index.
 *
 * $1 channels
 */
export function waitingSql(schema: string): string {
  const anyDelivery = (condition: string): string =>
    `EXISTS (SELECT 1 FROM ${schema}.deliveries d WHERE d.channel = c.channel AND ${condition} OFFSET 0)`;
  const anyChannelPaused = `EXISTS (
    SELECT FROM ${schema}.delivery_pauses p
     WHERE p.channel = ANY ($1::text[] || '${everyChannel}'::text)
       AND p.lane = ''
       AND ${isPauseInForce})`;
  const anyHoldToCheck = anyLaneDue(schema, 'c.channel');
  return `
SELECT ${isUncheckedCopy(schema)} AS copied,
       ${anyChannelPaused} AS paused,
       (SELECT ${schema}.next_event_ticks()) AS event_ticks,
       ${anyDelivery(`d.status = 'pending' AND d.ordering_key IS NULL AND d.lane = '' AND ${claimable('d')}`)} AS plain,
       ${anyDelivery(`${readyInLane} AND ${unleased('d')}`)}
         OR ${anyBecameDue(schema, 'c.channel')}
         OR ${anyDelivery(laneConditions('d').parked)}
         OR ${anyHoldToCheck} AS lane,
       ${anyDelivery(`${readyInKey} AND ${unleased('d')}`)} AS ordered
  FROM unnest($1::text[]) WITH ORDINALITY AS c (channel, nth)
 ORDER BY c.nth`;
}
