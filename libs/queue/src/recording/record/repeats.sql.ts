import { GuardedStatement, isOpen } from '../../database/connections/guarded-statement';
import { NamedSql } from '../../database/connections/named-sql';
import type { DeliveryRow } from './columns';

/** A delivery that was left out because its dedupe key was taken. `recorded` has the id of the first delivery. */
interface Repeat extends DeliveryRow {
  readonly recorded: { readonly id: string };
}

/** Stores repeats, each with its first delivery. */
const recordRepeatsSql = new NamedSql(
  ['token', 'repeats', 'areListed'],
  (schema) => `noted AS (
  SELECT ${schema}.record_repeats($repeats::text::json, $areListed::text::boolean) AS is_noted WHERE ${isOpen('$token')}
)`,
);

/** Builds the statement that runs {@link recordRepeatsSql} in the caller's transaction. */
export const recordRepeats = (schema: string): GuardedStatement =>
  new GuardedStatement(recordRepeatsSql.text(schema), { rows: 'SELECT is_noted FROM noted' });

/**
 * Builds the parameters of {@link recordRepeats}.
 *
 * @param areListed whether their events have been written, and list them as deliveries
 */
export function repeatValues(token: string | null, repeats: readonly Repeat[], areListed: boolean): unknown[] {
  const rows = repeats.map(({ id, eventId, draft, recorded }) => ({
    id,
    event_id: eventId,
    channel: draft.channel,
    destination: draft.destination,
    recipient: draft.recipient,
    first_delivery_id: recorded.id,
  }));
  return recordRepeatsSql.values({ token, repeats: JSON.stringify(rows), areListed: String(areListed) });
}
