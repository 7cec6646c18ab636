// A `latestOnly` delivery must not run if a newer event of its key exists. But a claim sees only prepared deliveries,
// and the keys in a handler's backlog of incoming deliveries are unknown. So this file sends one statement for a
// handler's claimed deliveries before they start, unless `Preparer.mayHaveBacklog` rules a backlog out.
//
// Each delivery has a cut-off: when it fell due, or when the process or drain started, whichever is later. The cut-off
// doesn't move while the delivery waits, so a stream of events can't delay it for ever.
//
// - If a newer delivery from before the cut-off was prepared since the claim, the claim is returned. The next claim
//   replaces the delivery.
// - If a newer delivery was purged when it was prepared, the delivery is skipped as replaced.
// - If the backlog's first event was committed by the cut-off, the claim is returned, and is due again in 20 to 500 ms.
//
// If all deliveries of the handler would have to wait, the worker also holds its lane. The check compares stored times
// instead of ordinals, because the clock of the testing kit moves only times.
import { BoundedMap } from '../../../../utils/src';
import type { KnownHandlers, LocalHandler } from '../../channels/registry/known-handlers';
import { BatchLoader } from '../../database/connections/batch-loader';
import { codeOf, isOutage } from '../../database/connections/connection-errors';
import type { WorkerDatabase } from '../../database/connections/worker-database';
import { handlerNameOf } from '../../core/delivery/handler-rows';
import type { Claim } from '../../core/delivery/row';
import { type BacklogRow, checkBacklogSql } from './backlog.sql';
import type { Preparer } from './preparer';

/** The shortest time that a delivery waits for its handler's backlog, in ms. The wait grows with the backlog's age. */
const minBacklogWaitMs = 20;
/** The longest time that a delivery waits for its handler's backlog before it is checked again, in ms. */
const maxBacklogWaitMs = 500;
/** How many due times of waiting deliveries are kept. It bounds memory, because a replaced one never comes back. */
const maxDueTimes = 10_000;

/** The verdict that a `latestOnly` delivery must wait, because an unprepared event in the backlog may replace it. */
export interface BacklogWait {
  /** The time until the delivery is due again, in ms. */
  readonly delay: number;
  /** Whether the handler's other deliveries would have to wait too, so that its lane goes on hold. */
  readonly holdsHandler: boolean;
  /** Whether this process can prepare the backlog. Otherwise it only polls, and a drain ends. */
  readonly endsSoon: boolean;
}

/** The wait for something that this process can't speed up. */
const longWait: BacklogWait = { delay: maxBacklogWaitMs, holdsHandler: true, endsSoon: false };

/**
 * What a worker does with a claimed `latestOnly` delivery, after checking its handler's backlog.
 *
 * - `start`: run it
 * - `outdated`: return it, because the next claim takes a newer delivery of the key
 * - `replaced`: end it, because the newer delivery that replaces it is gone
 */
export type BacklogVerdict = 'start' | 'outdated' | 'replaced' | BacklogWait;

/** A claimed delivery to check against its handler's backlog. */
interface BacklogQuery {
  readonly id: string;
  /** Events that were committed up to this time must be prepared first. The unit is microseconds since 1970. */
  readonly cutOffUs: number;
}

/** Keeps a claimed `latestOnly` delivery from starting while an unprepared event may replace it. */
export class BacklogCheck {
  /** The loaders that batch the checks. Each handler has one, so that a slow answer delays no other handler. */
  private readonly loaders = new Map<LocalHandler, BatchLoader<BacklogQuery, BacklogRow>>();
  /**
   * When each waiting attempt first fell due, in microseconds since 1970. Waiting moves `due_at`, and a cut-off that
   * moved with it might never be reached.
   */
  private readonly dueTimes = new BoundedMap<string, number>(maxDueTimes);

  constructor(
    private readonly database: WorkerDatabase,
    private readonly handlers: KnownHandlers,
    private readonly preparer: Preparer,
    private readonly onBacklog: (channel: string) => void,
  ) {}

  /**
   * Decides whether a claimed `latestOnly` delivery starts, waits for the backlog or has been replaced. Never rejects.
   *
   * @param workingSince `performance.now()` at the start of the process or the drain
   */
  async judge(claim: Claim, workingSince: number): Promise<BacklogVerdict> {
    const { id, channel, destination } = claim.delivery;
    const handler = this.handlers.find(channel, handlerNameOf(destination));
    if (!handler || !(await this.preparer.mayHaveBacklog(handler))) return 'start';

    const attempt = `${id} ${claim.attempt}`;
    const dueAtUs = this.dueTimes.get(attempt) ?? firstDueTimeUs(claim);
    this.dueTimes.delete(attempt);
    // `askedAt` and `claimedAt` are about the same moment, so they convert to the database's clock.
    const workingSinceUs = (claim.claimedAt - (claim.askedAt - workingSince)) * 1_000;
    const cutOffUs = Math.max(dueAtUs, workingSinceUs);
    const row = await this.loadBacklogRow(handler, { id, cutOffUs });
    const hasCheckFailed = row === undefined;
    if (hasCheckFailed) return longWait;
    if (row.is_outdated) return 'outdated';
    if (row.is_replaced) return 'replaced';
    if (row.front_us === null || row.front_us > cutOffUs) return 'start';

    this.dueTimes.set(attempt, dueAtUs);
    if (row.is_foreign) return longWait;
    this.onBacklog(channel);
    const backlogAgeMs = claim.claimedAt - row.front_us / 1_000;
    const delay = Math.min(Math.max(minBacklogWaitMs, backlogAgeMs), maxBacklogWaitMs);
    return { delay, holdsHandler: row.front_us <= workingSinceUs, endsSoon: true };
  }

  /**
   * Reads the state of the backlog for one delivery, batched with others of its handler. Returns undefined if the
   * statement fails.
   */
  private async loadBacklogRow(handler: LocalHandler, query: BacklogQuery): Promise<BacklogRow | undefined> {
    const { obstacles } = this.database;
    const key = `backlog:${handler.channel}:${handler.name}`;
    let loader = this.loaders.get(handler);
    if (!loader) {
      loader = new BatchLoader((queries) => this.queryBacklog(handler, queries));
      this.loaders.set(handler, loader);
    }
    try {
      const row = await loader.load(query);
      obstacles.clear(key);
      return row;
    } catch (error) {
      if (isOutage(error)) return undefined;
      obstacles.report(key, {
        problem: `Handler "${handler.name}" waits, because PostgreSQL refuses the check for newer events (${codeOf(error)}).`,
        action: 'Workers keep trying. Run "npx nest-deliveries doctor".',
        isNote: true,
      });
      return undefined;
    }
  }

  /** Checks several deliveries of one handler against its backlog, in one statement. */
  private queryBacklog(
    { channel, name, sources }: LocalHandler,
    queries: readonly BacklogQuery[],
  ): Promise<BacklogRow[]> {
    const destinations = sources.map(({ destination }) => destination);
    const values = {
      channel,
      handler: name,
      destinations,
      ids: queries.map(({ id }) => id),
      cutOffsUs: queries.map(({ cutOffUs }) => cutOffUs),
    };
    return this.database.query('deliveries_backlog', checkBacklogSql, values, { mayRepeat: true });
  }
}

/**
 * Returns when a claimed attempt first fell due, in microseconds since 1970. Another process may have moved `due_at`,
 * but not `waiting_since`.
 */
const firstDueTimeUs = ({ attempt, wasDueAt, waitingSince }: Claim): number =>
  attempt === 1 ? Math.min(wasDueAt, waitingSince * 1_000) : wasDueAt;
