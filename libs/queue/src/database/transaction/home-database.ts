import { withTimeout } from '../../../../utils/src';
import { TransactionRequiredError } from '../../core/errors';
import type { OpenTransaction } from '../clients/adapter';
import { homeSql } from '../connections/guarded-statement';
import type { OwnDatabase } from '../connections/own-database';

/** The error message for a transaction that belongs to another database than the module's. */
export const otherDatabaseMessage =
  'This transaction belongs to another database than that of DeliveriesModule. Use a separate DeliveriesModule for each database.';

/**
 * How long rereading the identity of the module's database may delay transactions. The wait is limited, because they
 * may hold the connections that the read needs.
 */
const rereadTimeoutMs = 250;

/** Returns the part of a home that names the database, without the part that identifies the table. */
const databasePartOfHome = (home: string): string => home.slice(0, home.lastIndexOf('/'));

/**
 * Checks that the callers' transactions are on the module's database. It compares "homes", which are texts that
 * identify a database and its table of deliveries.
 */
export class HomeDatabase {
  /** The module's home; undefined until it has been read. */
  home: string | undefined;
  /** Whether the latest read of {@link home} has succeeded. */
  private isCurrent = false;
  /** The running reread of {@link home}, which concurrent calls share. */
  private rereading: Promise<void> | undefined;
  /** The origins, usually pools, of the transactions that have passed the check. */
  private readonly knownOrigins = new WeakSet<object>();

  constructor(
    private readonly database: OwnDatabase,
    private readonly schema: string,
  ) {}

  /** Reads the module's home. It keeps the last one if that fails. */
  async read(): Promise<void> {
    const [row] = await this.database.poll<{ home: string }>(`SELECT ${homeSql(this.schema)} AS home`).catch(() => []);
    this.home = row?.home ?? this.home;
    this.isCurrent = row !== undefined;
  }

  /** Whether a transaction comes from a pool that is known to be on the module's database. */
  isKnown({ origin }: OpenTransaction): boolean {
    return this.knownOrigins.has(Object(origin) as object) && this.home !== undefined;
  }

  /** Notes that a transaction, and so each one of its pool, is on the module's database. */
  remember({ origin }: OpenTransaction): void {
    this.knownOrigins.add(Object(origin) as object);
  }

  /**
   * Checks a transaction whose home differs from the known one. It reads the module's home again, since the tables may
   * have been recreated. If that read fails or is late, only the names of the databases are compared.
   *
   * @throws TransactionRequiredError if the transaction belongs to another database
   */
  async recheck(found: string): Promise<void> {
    this.isCurrent = false;
    this.rereading ??= withTimeout(
      rereadTimeoutMs,
      this.read().finally(() => {
        this.rereading = undefined;
      }),
    );
    await this.rereading;
    const { home = found, isCurrent } = this;
    if (isCurrent ? home === found : databasePartOfHome(home) === databasePartOfHome(found)) return;
    throw new TransactionRequiredError(otherDatabaseMessage);
  }
}
