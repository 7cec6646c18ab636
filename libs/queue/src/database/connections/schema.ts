import { Injectable } from '@nestjs/common';
import { appliedVersion, currentVersion, type MigrationStep } from '../../../../../migrations';
import { DeliveriesLogger, libraryVersion } from '../../../../options/src';
import { applySteps, holds, needsFirstUpgrade } from '../../../../../migrations/deliveries/apply';
import { hasFirstTables, lostVersionsText } from '../../../../../migrations/deliveries/lost-versions';
import {
  ignoreOldProcessesSetting,
  isOlderRelease,
  otherConnectionsSql,
} from '../../../../../migrations/deliveries/old-processes.sql';
import { quoteSchema } from '../../../../../migrations/deliveries/plan';
import { SchemaBehindError } from '../../core/errors';
import { Queue } from '../queue';
import { OwnDatabase } from './own-database';
import { onlyRow } from './only-row';

/**
 * The schema version that the database has, and the one that this release needs. Without tables, `applied` is
 * undefined.
 */
interface SchemaStatus {
  readonly applied: number | undefined;
  readonly needed: number;
}

interface MigrateOptions {
  /** How long to wait for the locks of a step, in ms. Default: the session's `lock_timeout`, or else a minute. */
  readonly timeout?: number | undefined;
  /** Migrates although processes of a release that can't run on the new tables count as running. */
  readonly ignoreOldProcesses?: boolean | undefined;
  /** Receives messages about what the migration does next, and which sessions it waits for. Default: the log. */
  readonly report?: (sentence: string) => void;
  /** Called after a step was committed. Without it, only the creation of the tables is reported. */
  readonly onApplied?: (step: MigrationStep) => void;
}

/**
 * How long a migration's transaction may be idle. This ends that of a frozen process, whose locks would stop every
 * writer.
 */
const migrationIdleTimeout = '30s';

/** Selects the oldest release that the tables allow, if that is later than this one. $1 this release */
const laterRequirementSql = (schema: string): string => `
SELECT oldest_release FROM ${schema}.oldest_release() WHERE ${isOlderRelease('$1::text', 'oldest_release')}`;

/** Migrates the PostgreSQL schema with the queue's tables, and checks its version. */
@Injectable()
export class QueueSchema {
  /** The name of the schema, without quotes. */
  readonly name: string;
  /** Whether the module runs for a CLI command instead of an application, which changes the advice in errors. */
  private readonly isCommand: boolean;
  private readonly logger = new DeliveriesLogger();

  constructor(
    private readonly database: OwnDatabase,
    { options }: Queue,
  ) {
    this.name = options.schema;
    this.isCommand = options.passive;
  }

  /** How much longer than by default the user lets a connection take, in ms. */
  get wakeUpTimeMs(): number {
    return this.database.wakeUpTimeMs;
  }

  /**
   * Applies missing migrations. A lock lets only one process do so at a time. Each step has its own transaction, so
   * that writers catch up between steps. New tables, and those of 0.1.0, have no writers and get all steps or none.
   */
  async migrate({ timeout, ignoreOldProcesses, report, onApplied }: MigrateOptions = {}): Promise<
    readonly MigrationStep[]
  > {
    const warn = report ?? ((sentence: string): void => this.logger.warn(sentence));
    const log = report ?? ((sentence: string): void => this.logger.log(sentence));
    const applied: MigrationStep[] = [];
    let hasMoreSteps = true;
    while (hasMoreSteps) {
      // `choose` sets this again if it leaves steps to the next transaction.
      hasMoreSteps = false;
      const steps = await this.database.transaction(async (run) => {
        await run(`SET LOCAL idle_in_transaction_session_timeout = '${migrationIdleTimeout}'`);
        if (timeout) await run(`SET LOCAL lock_timeout = ${Math.ceil(timeout)}`);
        if (ignoreOldProcesses) await run(`SET LOCAL ${ignoreOldProcessesSetting} = on`);
        const choose = async (missing: readonly MigrationStep[]): Promise<readonly MigrationStep[]> => {
          const [next] = missing;
          if (!next || next.version === 1) return missing;
          if (applied.length === 0) {
            const [others] = await run<{ warning: string }>(otherConnectionsSql(quoteSchema(this.name)));
            if (others) warn(others.warning);
          }
          const chosen = (await needsFirstUpgrade(run, this.name)) ? missing : [next];
          for (const { version, name } of chosen) log(`Applying version ${version}: ${name}`);
          hasMoreSteps = chosen.length < missing.length;
          return chosen;
        };
        return await applySteps(run, this.name, { choose, commitsAfter: true, onWait: warn });
      });
      applied.push(...steps);
      for (const step of steps) onApplied?.(step);
    }
    const hasCreatedTables = applied[0]?.version === 1;
    if (hasCreatedTables && !onApplied) log(`Created the tables of nest-deliveries in the schema "${this.name}".`);
    return applied;
  }

  /** Reads the schema's applied version and the one that this release needs, without changing anything. */
  async status(): Promise<SchemaStatus> {
    return { applied: await this.database.read((run) => appliedVersion(run, this.name)), needed: currentVersion };
  }

  /** Reads the name of the PostgreSQL role that the module's connections use. */
  async role(): Promise<string> {
    const rows = await this.database.rows<{ role: string }>('SELECT current_user::text AS role');
    return onlyRow(rows).role;
  }

  /**
   * Checks that all migrations that this release needs have been applied, and that no later one excludes this release.
   *
   * @throws SchemaBehindError that says how to update the schema or the package
   */
  async requireCurrent(): Promise<void> {
    const { applied, needed } = await this.status();
    if (applied === needed) return;
    if ((applied ?? 0) > needed) return this.requireAllowedRelease();
    if (!applied && (await this.database.read((run) => holds(run, hasFirstTables(this.name))))) {
      throw new SchemaBehindError(`Schema "${this.name}" has its tables, but ${lostVersionsText(this.name)}`);
    }
    const found = applied === undefined ? 'has no tables of nest-deliveries' : `is at version ${applied} of ${needed}`;
    const isOld = await this.database.read((run) => needsFirstUpgrade(run, this.name));
    const reason = isOld ? ', and has the tables of release 0.1.0. Stop all processes of that release first' : '';
    throw new SchemaBehindError(`Schema "${this.name}" ${found}${reason}. ${this.migrationAdvice(applied)}.`);
  }

  private migrationAdvice(applied: number | undefined): string {
    const command = '"npx nest-deliveries migrate"';
    if (!this.isCommand) {
      return `Set the option migrate: true to create and update the tables at startup, or run ${command}`;
    }
    // An application in development is refused on tables that count as production's, so it may not update them.
    if (applied !== undefined) return `Run ${command}`;
    return `Start the application, which by default creates and updates the tables unless NODE_ENV is production, or run ${command}`;
  }

  /** Checks that the tables of a later release still allow this one, as they do for a rollback to the previous one. */
  private async requireAllowedRelease(): Promise<void> {
    const sql = laterRequirementSql(quoteSchema(this.name));
    const [required] = await this.database.rows<{ oldest_release: string }>(sql, [libraryVersion]);
    if (!required) return;
    throw new SchemaBehindError(
      `Schema "${this.name}" needs nest-deliveries ${required.oldest_release} or later, but this is ${libraryVersion}. Upgrade the package.`,
    );
  }
}
