/** One migration of the libraries' schema. Released steps never change. */
export interface MigrationStep {
  /** Consecutive, starting at 1. */
  readonly version: number;
  /** Name in TypeORM's migrations table. TypeORM requires it to end with a 13-digit timestamp. */
  readonly name: string;
  /**
   * The locks that its statements take on tables of earlier steps, by table. The runner gets them first. Steps up to
   * version 13 declare none, because no process may run beside them.
   *
   * @internal
   */
  readonly locks?: Readonly<
    Record<string, 'SHARE UPDATE EXCLUSIVE' | 'SHARE' | 'SHARE ROW EXCLUSIVE' | 'ACCESS EXCLUSIVE'>
  >;
  /** SQL condition without which it takes no locks. @internal */
  readonly locksOnlyIf?: string;
  /**
   * The functions that its statements need, such as that of a new trigger. The runner installs their files first.
   *
   * @internal
   */
  readonly functions?: readonly string[];
  /** Returns the SQL statements, in order. `schema` is already quoted. */
  up(schema: string): readonly string[];
}

export type Locks = NonNullable<MigrationStep['locks']>;

/** Runs one statement on the connection with the migration's transaction, and returns its rows. */
export type Execute = (sql: string, parameters?: unknown[]) => Promise<Record<string, unknown>[]>;
