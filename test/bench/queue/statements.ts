import { Client } from 'pg';
import { ordersConnection } from './clients';
import { peers } from './peers';

export interface Statements {
  /** Round trips so far. */
  count(): number;
}

/** The `application_name` of the bench's own connection. */
export const ownConnection = 'bench';

/**
 * Counts the round trips of this process to PostgreSQL, outside the transactions of orders. The other queues have their
 * own copy of `pg`.
 *
 * @param options.withOrders also counts the connections of orders, whose name our workers share with TypeORM
 */
export async function countStatements({ withOrders = false } = {}): Promise<Statements> {
  const ignored = new Set<unknown>(withOrders ? [ownConnection] : [ownConnection, ordersConnection]);
  let count = 0;
  const theirs = (await peers().load('pg')) as { Client: typeof Client };
  for (const { prototype } of [Client, theirs.Client]) {
    const query = Reflect.get(prototype, 'query') as (...values: unknown[]) => unknown;
    Reflect.set(
      prototype,
      'query',
      function (this: { connectionParameters: { application_name?: string } }, ...values: unknown[]) {
        if (!ignored.has(this.connectionParameters.application_name)) count += 1;
        return query.apply(this, values);
      },
    );
  }
  return { count: () => count };
}
