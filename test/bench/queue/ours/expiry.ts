import type { DeliveryCleaner } from 'nest-deliveries';
import { Client } from 'pg';

const dayMs = 86_400_000;

/**
 * Cleans up as if every retention of this many days were over, by passing 0 to the statements that delete. Moving the
 * stored times instead would rewrite the rows, and `endpoints.keep` can't be set below a day.
 */
export async function cleanUpAfter(days: number, cleaner: DeliveryCleaner): Promise<void> {
  const query = Reflect.get(Client.prototype, 'query') as (...given: unknown[]) => unknown;
  const expired = (values: unknown[]): unknown[] => values.map((value) => (value === days * dayMs ? 0 : value));

  function queryExpired(this: Client, ...given: unknown[]): unknown {
    const [statement, values] = given as [string | { text?: string; values?: unknown[] }, unknown];
    const config = typeof statement === 'string' ? { text: statement } : statement;
    const parameters = Array.isArray(values) ? values : config.values;
    if (parameters && config.text?.includes('DELETE')) {
      parameters.splice(0, parameters.length, ...expired(parameters));
    }
    return query.apply(this, given);
  }

  Reflect.set(Client.prototype, 'query', queryExpired);
  try {
    let isComplete = false;
    while (!isComplete) {
      isComplete = (await cleaner.runOnce()).complete;
    }
  } finally {
    Reflect.set(Client.prototype, 'query', query);
  }
}
