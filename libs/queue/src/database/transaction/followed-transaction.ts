import type { PoolClient } from 'pg';
import { TransactionRequiredError } from '../../core/errors';
import type { TransactionHandle } from '../clients/adapter';
import type { FollowedCall } from '../clients/application-pool';
import type { GuardedStatement } from '../connections/guarded-statement';
import { hostConnection, namedQuery } from '../connections/host-connection';
import { ownTypes } from '../connections/type-parsers';
import { CallerTransaction } from './caller-transaction';

/** A transaction of the application's pool. Its client reports what is open, which saves a statement. */
export class FollowedTransaction extends CallerTransaction {
  /** This transaction needs no fencing token, because its client reports whether it is open. */
  readonly token = null;
  readonly xid = undefined;
  readonly connection: object;
  override pgClient: PoolClient | undefined = undefined;

  constructor(private readonly call: FollowedCall) {
    super();
    this.connection = call.connection;
  }

  get handle(): TransactionHandle {
    return this.call.handle;
  }

  override delaySavepoints(): void {
    this.call.hasBegun = true;
  }

  /**
   * Runs a statement, which is prepared if the connection allows it. It bypasses the client's `query`, which would
   * write parameters, and with them payloads, to the log of an application that logs its queries.
   */
  async query<Row extends object>({ plain }: GuardedStatement, values: readonly unknown[]): Promise<Row[]> {
    const client = await this.call.connect();
    this.pgClient = client;
    const begin = (): void => this.beginStatement(client);
    const isPrepared = plain.name !== undefined && (await hostConnection(client, begin)).isDirect;
    // The check runs in the same tick as the statement is sent, so that no COMMIT or ROLLBACK can come in between.
    begin();
    const { name, text } = plain;
    const query = isPrepared && name !== undefined ? namedQuery(name, text) : { text, types: ownTypes };
    const result = await client.query<Row & Record<string, unknown>>(query, [...values]);
    return result.rows;
  }

  /**
   * Checks that the call may still send a statement, and marks it as begun.
   *
   * @throws TransactionRequiredError if the call's transaction or savepoint is not the innermost one, or is about to
   *   end
   */
  private beginStatement(client: Partial<PoolClient>): void {
    if (!this.call.isCurrent) throw this.tooLate();
    // `I` means idle: the caller ended the transaction with the `pg` client, which TypeORM doesn't notice. Older
    // versions of `pg` can't tell.
    if (client.getTransactionStatus?.() === 'I') throw this.tooLate();
    this.call.hasBegun = true;
  }

  tooLate(options?: { cause?: unknown }): TransactionRequiredError {
    return new TransactionRequiredError(
      'The transaction ended, or a nested one (a savepoint) began or ended, before this call could write, so it wrote nothing. Await ' +
        'record, enqueue and similar calls.',
      options,
    );
  }
}
