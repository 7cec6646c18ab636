import { everyChannel, isPauseInForce } from '../../channels/pause/pauses.sql';
import { isUncheckedCopy } from '../../database/connections/copies.sql';

/**
 * Selects when the schedules of each event type are due, as `next`, and whether a pause of everything or an unchecked
 * copy of the database stops their ticks. The pause of a handler doesn't, because other handlers may need the event.
 */
export const nextEventTicksSql = (schema: string): string => `
SELECT ${schema}.next_event_ticks() AS next,
       ${isUncheckedCopy(schema)} OR EXISTS (
         SELECT FROM ${schema}.delivery_pauses p
          WHERE p.channel = '${everyChannel}' AND p.lane = '' AND ${isPauseInForce}) AS "isStopped"`;
