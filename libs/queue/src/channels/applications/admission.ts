import type { SqlRunner } from '../../database/connections/named-sql';
import type { OwnDatabase } from '../../database/connections/own-database';
import type { Queue } from '../../database/queue';
import { requireRights } from '../../database/rights/required-rights';
import type { Channel } from '../registry/channel-registry';
import type { KnownHandlers } from '../registry/known-handlers';
import type { LocalWork } from './local-work';
import { refuseConflictingNewcomer } from './newcomers';
import { sendingRights } from './sending-rights';
import type { Workload } from './workloads';

/** What a process is about to do for the first time. */
type Entry = 'start' | 'drain';

/** Decides whether this process may start or send, by production's mark, its rights and the rule for newcomers. */
export class Admission {
  /** The roles in which this process has been found to be no newcomer. */
  private readonly knownRoles = new Set<'recorder' | 'sender'>();

  constructor(
    private readonly database: OwnDatabase,
    private readonly queue: Queue,
    private readonly handlers: KnownHandlers,
    private readonly work: LocalWork,
  ) {}

  /**
   * Checks that this process may begin to send these channels. The testing kit starts no workers by default, and has
   * its own error for production's tables.
   *
   * @param entry undefined if a process that has drained before adds channels, which needs no check for a newcomer
   * @throws DeliveriesOptionsError on production's tables, for a role that lacks a right, and for a newcomer that would
   *   share its work
   */
  admit(entry: Entry | undefined, channels: readonly Channel[]): Promise<void> {
    const { environment, options } = this.queue;
    return this.database.read(async (run) => {
      await environment.read(run);
      if (channels.length > 0 && !(entry === 'start' && environment.inTests)) {
        this.refuseIfBarred(entry === 'start' ? 'workers' : 'request');
        await requireRights(run, options.schema, sendingRights(this.queue, channels, this.handlers.local));
      }
      if (!entry || (environment.isBarred && environment.inTests)) return;
      const added = entry === 'drain' ? channels.map(({ name }) => name) : [];
      await this.checkNewcomer(run, this.work.workload(added), entry === 'drain');
    });
  }

  /** Refuses a newcomer that would share its work. An application that is known in this role stays so. */
  async checkNewcomer(run: SqlRunner, workload: Workload, drains: boolean): Promise<void> {
    const role = workload.channels.length > 0 ? 'sender' : 'recorder';
    if (this.knownRoles.has(role)) return;
    const isNewcomer = await refuseConflictingNewcomer(run, this.queue, workload, drains);
    if (!isNewcomer) this.knownRoles.add(role);
  }

  /**
   * Refuses to start workers, or to send on request, on production's tables. With `run: []`, a barred process also goes
   * without the workers of channels that were opened at run time, so that the cure in the error always works.
   *
   * @throws DeliveriesOptionsError
   */
  refuseIfBarred(work: 'workers' | 'request'): void {
    const { environment, options } = this.queue;
    if (environment.isBarred && (work === 'request' || options.run?.length !== 0)) throw environment.refusal(work);
  }
}
