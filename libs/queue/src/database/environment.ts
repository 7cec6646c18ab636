// Production marks its tables, and a process outside production is barred from sending there. The mark is a row, so it
// holds while production is down, and every copy of the database has it.
import { appliedVersion, currentVersion } from '../../../../migrations';
import { defaultSchema } from '../../../../migrations/deliveries/apply';
import { reportsShowProduction } from '../../../../migrations/deliveries/environment.sql';
import { DeliveriesLogger } from '../../../options/src';
import { DeliveriesOptionsError } from '../core/errors';
import type { SqlRunner } from './connections/named-sql';
import { onlyRow } from './connections/only-row';

/** Whose tables can be. Only the command `environment` sets `development`, which keeps production from marking them. */
export const environmentNames = ['production', 'development'] as const;

export type EnvironmentName = (typeof environmentNames)[number];

/** Returns the command that sets the environment of the tables, in quotes for a message. */
export const environmentCommand = (name: EnvironmentName, schemaName: string): string =>
  quotedCommand(`environment ${name}`, schemaName);

const quotedCommand = (words: string, schemaName: string): string =>
  `"npx nest-deliveries ${words}${schemaName === defaultSchema ? '' : ` --schema ${schemaName}`}"`;

/** Compares the environment of this process with that of the tables. */
export class Environment {
  private readonly logger = new DeliveriesLogger();
  private readonly hasProductionEnv = process.env.NODE_ENV === 'production';
  /** Whether the process runs tests with the testing kit. It is then no production. */
  inTests = false;
  /** The environment of the tables at the last read. Null if it is undecided or unknown. */
  private stored: EnvironmentName | null = null;
  private readonly barListeners: (() => void)[] = [];

  /** @param schema the name of the schema, not quoted */
  constructor(private readonly schema: string) {}

  get isProduction(): boolean {
    return this.hasProductionEnv && !this.inTests;
  }

  /** Whether this process is outside production, and has found the tables to be production's. */
  get isBarred(): boolean {
    return !this.isProduction && this.stored === 'production';
  }

  /** Calls `listener` whenever this process becomes barred, and now if it is. */
  whenBarred(listener: () => void): void {
    this.barListeners.push(listener);
    if (this.isBarred) listener();
  }

  /** Reads the mark for a process outside production. The tables may be missing, or from a release without the mark. */
  async read(run: SqlRunner): Promise<void> {
    if (this.isProduction) return;
    const schema = `"${this.schema}"`;
    // The function remains if only the tables were dropped, which the migration then explains.
    const { hasMark, hasReports } = onlyRow<{ hasMark: boolean | null; hasReports: boolean | null }>(
      await run(
        `SELECT has_function_privilege(to_regprocedure($1), 'EXECUTE') AND to_regclass($2) IS NOT NULL AS "hasMark",
                has_table_privilege(to_regclass($2), 'SELECT') AS "hasReports"`,
        [`${schema}.report_environment(boolean)`, `${schema}.delivery_processes`],
      ),
    );
    if (hasMark) return this.report(run, false);
    if (!hasReports) return;
    const marks = await run(`SELECT WHERE ${reportsShowProduction(schema)}`);
    this.update(marks.length > 0 ? 'production' : null);
  }

  /**
   * Marks the tables if this is a production process that sends. Any process outside production reads the mark instead.
   * Store the report of the process in the same transaction.
   */
  async report(run: SqlRunner, sends: boolean): Promise<void> {
    if (this.isProduction && !sends) return;
    const sql = `SELECT "${this.schema}".report_environment($1) AS name`;
    this.update(onlyRow<{ name: EnvironmentName | null }>(await run(sql, [this.isProduction])).name);
  }

  /**
   * Whether this process may migrate the tables at its start.
   *
   * @throws DeliveriesOptionsError if it may not, and they are outdated
   */
  async mayMigrate(run: SqlRunner): Promise<boolean> {
    await this.read(run);
    if (!this.isBarred) return true;
    if (((await appliedVersion(run, this.schema)) ?? 0) >= currentVersion) return false;
    throw new DeliveriesOptionsError(
      `${this.problem}, so it doesn't migrate them. If it is part of production, set NODE_ENV=production. If the database ` +
        `is a copy or a developer's own, run ${quotedCommand('migrate', this.schema)}, and then ${this.developmentCommand}.`,
    );
  }

  /** Returns the error for a barred process that would start workers, or send on request. */
  refusal(work: 'workers' | 'request'): DeliveriesOptionsError {
    return new DeliveriesOptionsError(`${this.problem}, so it must not send. ${this.advice(work)}`);
  }

  /** Says why this process is barred, without a full stop. */
  get problem(): string {
    return `The tables in "${this.schema}" belong to production, but this process lacks NODE_ENV=production`;
  }

  /** Returns the cures for a barred process. The option `run` doesn't stop a drain. */
  advice(work: 'workers' | 'request'): string {
    const recordOnly = work === 'workers' ? ' If it only has to record, set the option run: [].' : '';
    return `If it is part of production, set that variable.${recordOnly} If the database is a copy or a developer's own, run ${this.developmentCommand}.`;
  }

  /** The command that hands the tables to processes outside production, in quotes. */
  get developmentCommand(): string {
    return environmentCommand('development', this.schema);
  }

  private update(stored: EnvironmentName | null): void {
    if (stored === this.stored) return;
    this.stored = stored;
    if (this.isBarred) for (const listener of this.barListeners) listener();
    if (!this.isProduction || stored !== 'development') return;
    this.logger.warn(
      `The tables in "${this.schema}" are set to development, so processes without NODE_ENV=production may send there. ` +
        `If this database is production's, run ${environmentCommand('production', this.schema)}.`,
    );
  }
}
