import { NamedSql } from '../../../../queue/src';
import { deliveryIdsOfNameSql } from '../../core/sql/subject.sql';
import { summaryColumns } from '../../core/views';

/**
 * The newest deliveries with a name, or whose event has it as a subject. An event's id is lower than those of its
 * deliveries.
 *
 * The ordering key of a received message is stored as the `$digest` of its name.
 */
export const namedDeliveriesSql = (limit: number): NamedSql<'name' | 'digest' | 'before'> =>
  new NamedSql(['name', 'digest', 'before'], (schema) => {
    const newest = (where: string): string => `(
  SELECT ${summaryColumns} FROM ${schema}.delivery_subjects s CROSS JOIN LATERAL (
    SELECT * FROM ${schema}.deliveries d
     WHERE d.id = ANY (${deliveryIdsOfNameSql(schema)})
       AND d.id < $before::uuid
     ORDER BY d.id DESC LIMIT ${limit}) d
   WHERE ${where} AND s.event_id < $before::uuid ORDER BY s.event_id DESC LIMIT ${limit})`;
    return `${newest('s.name = $name')} UNION ALL ${newest(`s.name = $digest AND s.kind = 'ordering_key'`)}`;
  });

/** Has a row if a delivery from before migration 18 is left, which has no names. Ids begin with their time in ms. */
export const hasUnnamedDeliverySql = (schema: string): string => `
SELECT FROM ${schema}.deliveries d
 WHERE d.id < (SELECT rpad(lpad(to_hex((extract(epoch FROM m.applied_at) * 1000)::bigint), 12, '0'), 32, '0')::uuid
                 FROM ${schema}.schema_migrations m WHERE m.version = 18)
 LIMIT 1`;
