import type { ApplicationPool } from '../clients/application-pool';
import type { CallerTransaction } from './caller-transaction';
import { beforeCommitMethod } from './commit-method';

/** Holds back inserts until the end of a callback. */
export interface Batch {
  insertAll(): Promise<void>;
  beforePurge(tx: CallerTransaction, channel: string): Promise<void>;
}

/** Lets the open batches of a connection insert early, if a commit or a purge comes before their end. */
export class OpenBatches {
  /** The open batches of each connection, oldest first. That of an adopted transaction can have another inside it. */
  private readonly batches = new WeakMap<object, Set<Batch>>();

  constructor(private readonly pool: ApplicationPool | undefined) {}

  /**
   * Registers a batch for a connection. The batch inserts before each COMMIT of TypeORM, even in plain SQL, and before
   * `commit()` of Knex and Sequelize. Other commits can't be seen.
   *
   * @returns the function that ends the batch
   */
  begin(connection: object, batch: Batch): () => void {
    const followed = this.pool?.followed(connection);
    const open = this.batches.get(connection) ?? new Set();
    this.batches.set(connection, open.add(batch));
    followed?.beforeCommit(async () => {
      for (const each of open) await each.insertAll();
    });
    const restore = beforeCommitMethod(connection, () => batch.insertAll());
    return () => {
      open.delete(batch);
      if (open.size === 0) followed?.beforeCommit(undefined);
      restore?.();
    };
  }

  /** Lets a purge find the deliveries that a batch holds back. */
  async beforePurge(tx: CallerTransaction, channel: string): Promise<void> {
    for (const batch of this.batches.get(tx.connection) ?? []) await batch.beforePurge(tx, channel);
  }
}
