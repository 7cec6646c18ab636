import { GuardedStatement, isOpen } from '../../database/connections/guarded-statement';
import type { DeliveryRow } from './insert.sql';

/** A delivery that was left out because its dedupe key was taken. `recorded` has the id of the first delivery. */
interface Repeat extends DeliveryRow {
  readonly recorded: { readonly id: string };
}

/** Stores repeats, each with its first delivery. */
export const recordRepeats = (schema: string): GuardedStatement =>
  new GuardedStatement(
    `noted AS (SELECT ${schema}.record_repeats($2::text::json, $3::text::boolean) AS is_noted WHERE ${isOpen()})`,
    { rows: 'SELECT is_noted FROM noted' },
  );

/**
 * Builds the parameters of {@link recordRepeats}.
 *
 * @param areListed whether their events have been written, and list them as deliveries
 */
export function repeatValues(token: string | null, repeats: readonly Repeat[], areListed: boolean): (string | null)[] {
  const rows = repeats.map(({ id, eventId, draft, recorded }) => ({
    id,
    event_id: eventId,
    channel: draft.channel,
    destination: draft.destination,
    recipient: draft.recipient,
    first_delivery_id: recorded.id,
  }));
  return [token, JSON.stringify(rows), String(areListed)];
}
