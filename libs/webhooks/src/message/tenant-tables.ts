import type { QueueSeam } from '../../../queue/src';

/**
 * The tables, on connections that only customers' requests use: many of them at once must not keep operators, metrics
 * and workers from the database.
 */
export type TenantTables = Pick<QueueSeam, 'schema' | 'database'>;

/** Lets each tenant read one thing at a time, so that many requests of one don't delay the others. */
export class Turns {
  private readonly last = new Map<string, Promise<void>>();

  async take<T>(tenant: string, work: () => Promise<T>): Promise<T> {
    const before = this.last.get(tenant);
    let end!: () => void;
    const mine = new Promise<void>((resolve) => (end = resolve));
    this.last.set(tenant, mine);
    try {
      await before;
      return await work();
    } finally {
      end();
      if (this.last.get(tenant) === mine) this.last.delete(tenant);
    }
  }
}
