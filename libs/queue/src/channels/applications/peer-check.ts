// Before each report, `peer-check` compares the process with the others, in the same transaction:
//
// - `newcomers` refuses an application and schema that have never started, or never sent, if they add a conflict with
//   the reports of the last day. The table `delivery_applications` remembers those that have. The check runs before the
//   application's hooks, so that nothing is recorded. It runs again with the first report, under a lock, so that only
//   one of two simultaneous newcomers starts. A running process is never refused.
// - Outside production, it fills the `Standby` with what live production processes run. Claims, recorded leases,
//   preparation, schedules and clean-up ask it, and the report says that the process doesn't run that work.
import { DeliveriesLogger } from '../../../../options/src';
import type { SqlRunner } from '../../database/connections/named-sql';
import type { ChannelRegistry } from '../registry/channel-registry';
import type { KnownHandlers } from '../registry/known-handlers';
import { refuseConflictingNewcomer } from './newcomers';
import { describeWork, readWorkloads, type Workload } from './workloads';

/** How many channels and handlers the warning of a standby names. It only counts the others. */
const maxNamed = 5;

/** What a process is about to do for the first time: start, or drain. */
export type Entry = 'start' | 'drain';

/** Decides from the reports of the other processes whether this one may start, and what it leaves to production. */
export class PeerCheck {
  private readonly logger = new DeliveriesLogger();
  /** Whether the log says that this process stands by. */
  private hasWarned = false;

  constructor(
    private readonly schema: string,
    private readonly channels: ChannelRegistry,
    private readonly handlers: KnownHandlers,
  ) {}

  /**
   * Compares this process with the others. It leaves out what its role has no right to read, which `doctor` reports.
   *
   * @param own what this process would run if it were alone
   * @param entry if set, a newcomer can be refused
   * @throws DeliveriesOptionsError
   */
  async compare(run: SqlRunner, own: Workload, entry: Entry | undefined): Promise<void> {
    if (own.isProduction && entry === undefined) return;
    const [rights]: { mayCheckNewcomers: boolean }[] = await run(
      `SELECT has_function_privilege('${this.schema}.was_worker(text, text)', 'EXECUTE') AS "mayCheckNewcomers"
        WHERE has_table_privilege('${this.schema}.delivery_processes', 'SELECT')`,
    );
    if (!rights) return;
    if (entry && rights.mayCheckNewcomers) await refuseConflictingNewcomer(run, this.schema, own, entry === 'drain');
    if (!own.isProduction) await this.standByForProduction(run, own);
  }

  /** Leaves to the live production processes what they run, and logs when that begins and ends. */
  private async standByForProduction(run: SqlRunner, own: Workload): Promise<void> {
    const production = await readWorkloads(run, this.schema, 'p.is_production AND p.live_until > now()');
    const { standby, local } = this.handlers;
    standby.update(
      { channels: production.flatMap(({ channels }) => channels), handlers: production.flatMap((p) => p.handlers) },
      { channels: this.channels.names(), handlers: local.filter(({ isOff }) => !isOff) },
    );
    const left = describeWork(standby.leftOf(own));
    if (left.length > 0 && !this.hasWarned) {
      const more = left.length > maxNamed ? ` and ${left.length - maxNamed} more` : '';
      this.logger.warn(
        'NODE_ENV is not "production" here, and a production process is live on the same tables. So this process only ' +
          `records for the ${left.slice(0, maxNamed).join(', ')}${more}, which production runs. If this is production too, ` +
          'set NODE_ENV=production. If it is another environment, give it its own database, or its own tables with the option schema.',
      );
    } else if (left.length === 0 && this.hasWarned) {
      this.logger.log('No live production process runs the handlers and channels of this process, so it takes over.');
    }
    this.hasWarned = left.length > 0;
  }
}
