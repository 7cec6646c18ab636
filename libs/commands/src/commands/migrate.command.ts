import { Injectable } from '@nestjs/common';
import { ModuleRef } from '@nestjs/core';
import { currentVersion, migrationScript } from '../../../../migrations';
import { read } from '../../../operations/src';
import { InvalidRequestError, QueueSchema } from '../../../queue/src';
import { findProvider } from '../base/operations-command';
import { parseNumber, printable } from '../../../options/src';
import { dayMs } from '../../../utils/src';
import { DeliveriesCommand } from '../base/command';
import { explainMissingRight } from '../missing-right';
import { exitCodes, isTerminal, print, printLines } from '../output';
import type { Flags } from '../base/flags';

/** The largest value of `migrate --timeout`. PostgreSQL's `lock_timeout` ends at 24.8 days. */
const maxLockTimeoutMs = 24 * dayMs;

const migrateFlags = {
  '--status': 'only show the versions; exits with 1 if the tables are outdated',
  '--sql': 'only print the SQL, without connecting to the database',
  '--from <version>': 'with --sql: only the migrations after this version',
  '--timeout <duration>': 'how long to wait for the locks of a migration (default: lock_timeout, or 60s)',
  '--ignore-old-processes': 'migrate although a killed process of an old release still counts as running',
};

type MigrateOptions = NonNullable<Parameters<QueueSchema['migrate']>[0]>;

/** How `migrate` reports its progress. */
type Progress = Pick<MigrateOptions, 'report' | 'onApplied'>;

/** A file or pipe gets a line with the class name of each applied migration, which scripts may parse. */
const progressForScripts: Progress = {
  report: printLines,
  onApplied: ({ version, name }) => print(`Applied version ${version}: ${name}\n`),
};

/** A terminal gets one line for new tables, and otherwise one at the start of each migration. */
const progressForPeople: Progress = { report: (sentence) => printLines(withMigrationsInWords(sentence)) };

/** `migrate`: migrates the schema, shows its version, or prints the SQL to run by hand. */
@Injectable()
export class MigrateCommand extends DeliveriesCommand {
  protected readonly usage = 'migrate';
  protected readonly description = 'Create or update the tables';
  protected readonly flags = migrateFlags;
  protected readonly helpFooter = 'Several processes can run this at once: each migration is applied once.';

  constructor(private readonly modules: ModuleRef) {
    super();
  }

  protected async perform(_args: string[], flags: Flags<typeof migrateFlags>): Promise<void> {
    const { status, sql, from, timeout, ignoreOldProcesses } = flags;
    if (status && sql) this.refuse('--status and --sql exclude each other');
    if (from !== undefined && !sql) this.refuse('--from requires --sql');
    if (timeout !== undefined && (status || sql)) this.refuse(`--timeout can't be combined with --status or --sql`);
    if (ignoreOldProcesses && (status || sql)) {
      this.refuse(`--ignore-old-processes can't be combined with --status or --sql`);
    }
    const schema = this.schema();
    if (sql) {
      return print(migrationScript(schema.name, this.parseVersion(from)) || '-- The schema is up to date.\n');
    }
    await (status
      ? this.printStatus(schema)
      : this.apply(schema, { timeout: parseLockTimeout(timeout), ignoreOldProcesses }));
  }

  /** Adds the role and advice to a "permission denied" of a migration. */
  protected override explainError(error: unknown): Promise<unknown> {
    const advice =
      'Use the role that owns the tables or may create them, or let an administrator run the output of "migrate --sql".';
    return explainMissingRight(error, () => this.schema(), advice);
  }

  /** Returns the schema of `DeliveriesModule`. */
  private schema(): QueueSchema {
    return findProvider(this.modules, QueueSchema);
  }

  /** Validates `--from`, and returns it as a schema version. */
  private parseVersion(from: string | undefined): number | undefined {
    if (from === undefined) return undefined;
    const version = parseNumber(from) ?? NaN;
    if (Number.isInteger(version) && version <= currentVersion) return version;
    return this.refuse(`--from must be a version from 0 to ${currentVersion}; got ${printable(JSON.stringify(from))}`);
  }

  /** Applies the missing migrations, and prints the progress and the resulting version. */
  private async apply(schema: QueueSchema, options: MigrateOptions): Promise<void> {
    const applied = await schema.migrate({ ...options, ...(isTerminal() ? progressForPeople : progressForScripts) });
    const { applied: version } = await schema.status();
    print(`Schema "${schema.name}" is at version ${version}${applied.length === 0 ? ': nothing to do' : ''}.\n`);
  }

  /** Prints the schema's version for `--status`. If it is outdated, sets the exit code. */
  private async printStatus(schema: QueueSchema): Promise<void> {
    const { applied, needed } = await schema.status();
    const behind = (applied ?? 0) < needed;
    const found = applied === undefined ? 'has no tables of nest-deliveries (version 0)' : `is at version ${applied}`;
    const verdict = behind
      ? `and version ${needed} is needed: run "npx nest-deliveries migrate".`
      : 'which is up to date.';
    print(`Schema "${schema.name}" ${found}, ${verdict}\n`);
    if (behind) process.exitCode = exitCodes.failed;
  }

  /** Prints a usage error, and exits with code 2. */
  private refuse(message: string): never {
    return this.command.error(`error: ${message}`);
  }
}

/** Validates `migrate --timeout`, and returns it in ms. */
function parseLockTimeout(value: unknown): number | undefined {
  if (value === undefined) return undefined;
  const ms = read.duration(value, 'timeout');
  if (ms && ms <= maxLockTimeoutMs) return ms;
  throw new InvalidRequestError('timeout', 'must be above 0 and at most 24d, such as 30s or 10m');
}

/** Turns the class names of migrations into words: `DeliveriesAddSearch1765670400000` becomes `add search`. */
function withMigrationsInWords(sentence: string): string {
  return sentence.replaceAll(/\bDeliveries([A-Za-z]+)\d{13}\b/g, (_, name: string) =>
    name.replaceAll(/\B[A-Z]/g, ' $&').toLowerCase(),
  );
}
