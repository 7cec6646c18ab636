import { DeliveriesLogger } from '../../../../options/src';
import type { SqlRunner } from '../../database/connections/named-sql';
import { onlyRow } from '../../database/connections/only-row';
import type { Queue } from '../../database/queue';
import { describeInterruptedWork } from './interrupted-work';
import type { LocalWork } from './local-work';
import { findMismatches, type Mismatch } from './mismatches';
import { type Occupancy, occupancySql } from './mismatches.sql';

/** Logs the mismatches between processes, and at the start the attempts that a crash has interrupted. */
export class MismatchWarnings {
  private readonly logger = new DeliveriesLogger();
  /** Whether this process has found the report of another one. */
  private hasSeenOthers = false;
  /** The keys of the current mismatches that have been logged, so that each is logged once. */
  private loggedMismatchKeys = new Set<string>();

  constructor(
    private readonly processId: string,
    private readonly queue: Queue,
    private readonly work: LocalWork,
  ) {}

  /** Compares the processes, in the transaction that has stored the report of this one. */
  async compare(run: SqlRunner, { isStart, isUpdate }: { isStart: boolean; isUpdate: boolean }): Promise<void> {
    const { schema } = this.queue;
    if ((isStart || isUpdate) && !this.hasSeenOthers) {
      const { hasOthers, hasDeliveries } = onlyRow<Occupancy>(await run(occupancySql(schema), [this.processId]));
      this.hasSeenOthers = hasOthers;
      // Without another report, the only mismatch is a missing handler, which the regular reports look for too.
      if (!hasOthers && !(isStart && hasDeliveries)) return;
    }
    this.warnOfMismatches(await findMismatches(run, schema));
    if (isStart && this.hasSeenOthers) await this.warnOfInterruptedWork(run);
  }

  /** Logs each mismatch that the previous comparison didn't find. */
  private warnOfMismatches(mismatches: readonly Mismatch[]): void {
    for (const { key, problem, action } of mismatches) {
      if (!this.loggedMismatchKeys.has(key)) this.logger.warn(`${problem} ${action}`);
    }
    this.loggedMismatchKeys = new Set(mismatches.map(({ key }) => key));
  }

  /** Logs a warning if an earlier process on this host ended in the middle of attempts. */
  private async warnOfInterruptedWork(run: SqlRunner): Promise<void> {
    const warning = await describeInterruptedWork(run, this.queue.schema, this.processId, this.work.sentChannels());
    if (warning) this.logger.warn(warning);
  }
}
