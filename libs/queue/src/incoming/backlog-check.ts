import type { KnownHandlers, LocalHandler } from '../channel/known-handlers';
import { BatchLoader } from '../database/batch-loader';
import { codeOf, isOutage } from '../database/connection-errors';
import type { WorkerDatabase } from '../database/worker-database';
import { handlerNameOf } from '../delivery/handler-rows';
import type { Claim } from '../delivery/row';
import { type BacklogRow, checkBacklogSql } from './backlog.sql';
import type { Preparer } from './preparer';

/** A delivery waits for as long as the backlog is old, but within these bounds, in ms. */
const [shortestWait, longestWait] = [20, 500];
/** Limits memory, because a delivery that is replaced while it waits never comes back. */
const mostRemembered = 10_000;

/** An event in the backlog may replace the delivery. */
export interface BacklogWait {
  /** In ms. */
  readonly delay: number;
  /** The handler's other deliveries would have to wait too. */
  readonly holdsHandler: boolean;
  /** This process can prepare the backlog. Otherwise it only polls, and a drain ends. */
  readonly endsSoon: boolean;
}

/**
 * `outdated`: the next claim takes a newer delivery of the key. `replaced`: the newer one is gone, so the worker must
 * end this one.
 */
export type BacklogVerdict = 'start' | 'outdated' | 'replaced' | BacklogWait;

interface Question {
  readonly id: string;
  /** Events that were committed until then must be prepared first. In microseconds since 1970. */
  readonly cutOff: number;
}

/** Keeps a claimed `latestOnly` delivery from starting while an unprepared event may replace it. See README.md. */
export class BacklogCheck {
  /** One for each handler, so that a slow answer delays no other handler. */
  private readonly loaders = new Map<LocalHandler, BatchLoader<Question, BacklogRow>>();
  /**
   * When waiting attempts first fell due. Waiting moves `due_at`, and a cut-off that moved with it might never be
   * reached.
   */
  private readonly dueTimes = new Map<string, number>();

  constructor(
    private readonly database: WorkerDatabase,
    private readonly schema: string,
    private readonly handlers: KnownHandlers,
    private readonly preparer: Preparer,
    private readonly onBacklog: (channel: string) => void,
  ) {}

  /**
   * Never rejects.
   *
   * @param workingSince `performance.now()` at the start of the process or the drain
   */
  async judge(claim: Claim, workingSince: number): Promise<BacklogVerdict> {
    const { id, channel, destination } = claim.delivery;
    const handler = this.handlers.find(channel, handlerNameOf(destination));
    if (!handler || !(await this.preparer.mayHaveBacklog(handler))) return 'start';

    const attempt = `${id} ${claim.attempt}`;
    const dueAt = this.dueTimes.get(attempt) ?? dueTimeOf(claim);
    this.dueTimes.delete(attempt);
    const startedAt = (claim.claimedAt - (claim.askedAt - workingSince)) * 1_000;
    const cutOff = Math.max(dueAt, startedAt);
    const row = await this.ask(handler, { id, cutOff });
    if (!row) return { delay: longestWait, holdsHandler: true, endsSoon: false };
    if (row.is_outdated) return 'outdated';
    if (row.is_replaced) return 'replaced';
    if (row.front_us === null || row.front_us > cutOff) return 'start';

    this.dueTimes.set(attempt, dueAt);
    if (this.dueTimes.size > mostRemembered) this.dueTimes.delete(this.dueTimes.keys().next().value!);
    if (row.is_foreign) return { delay: longestWait, holdsHandler: true, endsSoon: false };
    this.onBacklog(channel);
    const delay = Math.min(Math.max(shortestWait, claim.claimedAt - row.front_us / 1_000), longestWait);
    return { delay, holdsHandler: row.front_us <= startedAt, endsSoon: true };
  }

  /** @returns undefined if the statement has failed */
  private async ask(handler: LocalHandler, question: Question): Promise<BacklogRow | undefined> {
    const { obstacles } = this.database;
    const key = `backlog:${handler.channel}:${handler.name}`;
    if (!this.loaders.has(handler)) this.loaders.set(handler, new BatchLoader((all) => this.askAll(handler, all)));
    try {
      const row = await this.loaders.get(handler)!.load(question);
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

  private askAll({ channel, name, sources }: LocalHandler, questions: readonly Question[]): Promise<BacklogRow[]> {
    const destinations = sources.map(({ destination }) => destination);
    const values = [channel, name, destinations, questions.map(({ id }) => id), questions.map(({ cutOff }) => cutOff)];
    return this.database.query('deliveries_backlog', checkBacklogSql(this.schema), values, { mayRepeat: true });
  }
}

/** In microseconds since 1970. Another process may have moved `due_at`, but not `waiting_since`. */
const dueTimeOf = ({ attempt, wasDueAt, waitingSince }: Claim): number =>
  attempt === 1 ? Math.min(wasDueAt, waitingSince * 1_000) : wasDueAt;
