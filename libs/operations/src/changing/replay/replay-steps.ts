// A replay stores a position instead of ids. Each step commits its deliveries together with the last event that it
// read, so a crash neither loses nor repeats any.
//
// A replay stays only a little ahead of its handler. Otherwise it would queue all events within seconds, and a stop
// would come too late.
//
// A step holds the lock under which the handler's deliveries are prepared. `purge` takes it too, so either the step
// sees the purge, or the purge sees the step's deliveries. A step never waits for this lock or for an event.
import { Injectable } from '@nestjs/common';
import { v7 as uuidv7 } from 'uuid';
import { incomingOf, onlyRow, OwnDatabase, Queue, type SqlRunner, WakeUps } from '../../../../queue/src';
import { addSkips, judgeEvents, nextEvents, type EventRange } from './event-range';
import type { ReplaySkips } from './replay';
import { advanceSql, lockEventsSql, queueSql, lockDueReplaySql, postponeReplaySql } from './replay.sql';
import { maxDeliveriesPerStep } from '../../core/replay-step-size';

/** The timeout of each statement in a replay's step. */
const stepTimeoutMs = 30_000;
/** The minimum delays of a replay's next step: after a lock conflict, for a busy handler, and after a failure. */
const minDelaysMs = { lock: 50, handler: 200, failure: 5_000 };
/** The time that one step covers in a replay that is spread over a period. */
const stepIntervalMs = 1_000;

/** The replay that this process has locked for a step. */
interface LockedReplay extends EventRange {
  readonly id: string;
  readonly handler: string;
  readonly skipped: ReplaySkips;
  /** Time between two events, in ms. */
  readonly gap: number;
  /** The number of deliveries that the replay has queued and the handler has not finished. */
  readonly waiting: number;
}

/** Does the work of replays for `OperationRunner`. A step stores its deliveries and its position in one transaction. */
@Injectable()
export class ReplaySteps {
  constructor(
    private readonly database: OwnDatabase,
    private readonly wakeUps: WakeUps,
    private readonly queue: Queue,
  ) {}

  /**
   * Runs one step of the replay that is due longest.
   *
   * @returns the number of new deliveries; undefined if no replay was due
   */
  async step(): Promise<number | undefined> {
    let lockedReplay: LockedReplay | undefined;
    try {
      const queued = await this.database.indexedTransaction(async (run) => {
        [lockedReplay] = await run<LockedReplay>(lockDueReplaySql(this.queue.schema));
        return lockedReplay && this.advance(run, lockedReplay);
      }, stepTimeoutMs);
      // Wake the workers even without new deliveries, because a preparation may have found the handler locked.
      if (lockedReplay && lockedReplay.waiting <= maxDeliveriesPerStep) {
        this.wakeUps.changed(incomingOf(lockedReplay.channel));
      }
      return queued;
    } catch (error) {
      const failedReplay = lockedReplay;
      if (failedReplay) {
        // Unless it is postponed, the failing replay comes first again and blocks the others.
        await this.database.transaction((run) => this.postpone(run, failedReplay, minDelaysMs.failure), stepTimeoutMs);
      }
      throw error;
    }
  }

  /** Queues the next events of a locked replay, and stores its position. Returns the number of new deliveries. */
  private async advance(run: SqlRunner, replay: LockedReplay): Promise<number> {
    if (replay.waiting > maxDeliveriesPerStep) return this.postpone(run, replay, minDelaysMs.handler);
    const page = await nextEvents(run, replay, maxDeliveriesPerStep);
    if (page.ids.length > 0 && !(await this.lockHandler(run, replay))) {
      return this.postpone(run, replay, minDelaysMs.lock);
    }
    const judged = await judgeEvents(run, replay, page.ids);
    const wanted = judged.filter(({ verdict }) => verdict === 'replay').map(({ id }) => id);
    const events = wanted.slice(0, Math.ceil(stepIntervalMs / replay.gap));
    const deliveries = await this.enqueue(run, replay, events);
    if (!deliveries) return this.postpone(run, replay, minDelaysMs.lock);
    const next = events.length < wanted.length ? events.at(-1) : page.next;
    const passed = judged.filter(({ id }) => next === undefined || id <= next);
    await run(advanceSql, {
      id: replay.id,
      deliveryIds: deliveries,
      skipped: JSON.stringify(addSkips(replay.skipped, passed)),
      afterId: next,
    });
    return deliveries.length;
  }

  /**
   * Tries to take the handler's lock, which keeps out purges and other replays, so that the verdicts hold until the
   * commit.
   */
  private async lockHandler(run: SqlRunner, { channel, handler }: LockedReplay): Promise<boolean> {
    const rows = await run<{ free: boolean }>(`SELECT ${this.queue.schema}.try_preparing($1, $2) AS free`, [
      channel,
      handler,
    ]);
    return onlyRow(rows).free;
  }

  /**
   * Inserts a delivery to the handler for each event.
   *
   * @returns the ids of the new deliveries; undefined if one of the events is locked or has just been erased
   */
  private async enqueue(
    run: SqlRunner,
    { channel, handler, destinations }: LockedReplay,
    events: readonly string[],
  ): Promise<string[] | undefined> {
    if (events.length === 0) return [];
    const { locked } = onlyRow(await run<{ locked: number }>(lockEventsSql(this.queue.schema), [events]));
    if (locked < events.length) return undefined;
    const ids = events.map(() => uuidv7());
    await run(queueSql, {
      eventIds: events,
      deliveryIds: ids,
      channel,
      handler,
      destinations: JSON.stringify(destinations),
    });
    return ids;
  }

  /** Postpones a replay's next step by at least `ms`. Returns 0, the number of deliveries that this step has queued. */
  private async postpone(run: SqlRunner, { id, waiting }: LockedReplay, ms: number): Promise<0> {
    await run(postponeReplaySql, { id, waiting, minDelayMs: ms });
    return 0;
  }
}
