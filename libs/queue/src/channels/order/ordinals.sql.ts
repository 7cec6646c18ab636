import { GuardedStatement, isOpen } from '../../database/connections/guarded-statement';

/**
 * The common table expression `taken`, which reserves ordinals (sequence numbers within an ordering key) for deliveries
 * that are about to be inserted, as many for each key as it has deliveries.
 *
 * The upsert locks the key's row until the caller's transaction ends. The next transaction that records the same key
 * waits, and then gets higher ordinals, so the ordinals of a key rise in commit order. With a SELECT and an UPDATE, two
 * transactions could read the same ordinal. Keys are always locked in the same order, so that two calls can't
 * deadlock.
 *
 * A new key starts at the database's clock in microseconds. Clean-up deletes the rows of keys without deliveries, and a
 * key that is used again later must not repeat an ordinal.
 *
 * @param keys the parameter with a list of `{ channel, ordering_key, count }`, each key once
 */
export const takeOrdinalsSql = (schema: string, keys: string, condition: string): string => `taken AS (
  INSERT INTO ${schema}.delivery_orderings AS o (channel, ordering_key, last_ordinal, last_taken, last_recorded_at)
  SELECT n.channel, n.ordering_key, (extract(epoch FROM clock_timestamp()) * 1000000)::bigint + n.count,
         n.count, clock_timestamp()
    FROM json_to_recordset(${keys}::text::json) AS n (channel text, ordering_key text, count integer)
   WHERE ${condition}
   ORDER BY n.channel, n.ordering_key
  ON CONFLICT (channel, ordering_key)
  DO UPDATE SET last_ordinal = o.last_ordinal + EXCLUDED.last_taken,
                last_taken = EXCLUDED.last_taken,
                last_recorded_at = clock_timestamp()
  RETURNING channel, ordering_key, last_ordinal
)`;

/** The statement that reserves ordinals in the caller's transaction, and returns the last one of each key. */
export const takeOrdinals = (schema: string): GuardedStatement =>
  new GuardedStatement(takeOrdinalsSql(schema, '$2', isOpen()), {
    name: 'deliveries_ordinals',
    rows: 'SELECT channel, ordering_key, last_ordinal::text AS last_ordinal FROM taken',
  });
