import { byId } from '../../../../queue/src';

/**
 * A query for the endpoint with this id, to be used as a subquery. The index of tenants has the id too, and if the
 * statistics call the table empty, the planner may walk through all of it. Only the primary key has this order.
 */
export const endpointByIdSql = (schema: string, id: string): string =>
  `SELECT * FROM ${schema}.webhook_endpoints e WHERE ${byId('e', id)} ORDER BY e.id LIMIT 1`;
