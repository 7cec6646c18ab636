import { setTimeout as sleep } from 'node:timers/promises';
import { type BeforeApplicationShutdown, Injectable, type OnApplicationBootstrap } from '@nestjs/common';
import {
  ChannelRegistry,
  codeOf,
  DeliveriesLogger,
  isOutage,
  Loop,
  OwnDatabase,
  ProcessReports,
  Queue,
  RequestTimeoutError,
  WakeUps,
  type WorkerStatement,
} from '../../../queue/src';
import { withTimeout } from '../../../utils/src';
import { ReplayTurns } from '../replay/replay-turns';
import { type Changed, changeSql } from './change.sql';
import type { OperationKind, OperationStatus } from './operation';
import { nextIdsSql, nextSql, noteSql, partSize, planSql, postponeSql, takeSql } from './operation.sql';
import { judgeProbes } from './probes';

/** How often an idle process looks for operations of others, in ms, unless `pollInterval` is longer. */
const lookEvery = 5_000;
/** Time between two turns of an operation that is spread over a while, in ms. */
const pace = 1_000;
/** Time between two looks at the outcome of a first message, in ms. */
const tryingPace = 200;
/** Time until deliveries are tried again that were locked, in ms. */
const busyPace = 50;
/** Deliveries per turn if the age of those behind them is restarted. There may be thousands behind each. */
const withBehind = 20;
/** Timeout of a statement in ms; a turn takes about 30 ms. */
const turnTimeout = 30_000;
/** How long an operation waits at least after a turn that failed, in ms. */
const failedPace = 5_000;
/** How long shutdown waits for a turn, in ms. */
const stopPatience = 1_000;

/**
 * Does the work of operations, turn by turn. Each turn is a transaction that changes up to 500 deliveries and notes
 * them, so a process that is killed loses nothing, and any other one continues. The lock on the operation's row keeps
 * two from working on it at once.
 */
@Injectable()
export class OperationRunner implements OnApplicationBootstrap, BeforeApplicationShutdown {
  private readonly logger = new DeliveriesLogger();
  private readonly loop = new Loop(() => this.workOff());
  private failing = false;

  constructor(
    private readonly database: OwnDatabase,
    private readonly channels: ChannelRegistry,
    private readonly wakeUps: WakeUps,
    private readonly replays: ReplayTurns,
    private readonly queue: Queue,
    private readonly reports: ProcessReports,
  ) {}

  onApplicationBootstrap(): void {
    const { passive, pollInterval } = this.queue.options;
    if (passive) return;
    this.reports.continueInBackground();
    this.queue.start.afterwards(() => this.loop.wake(pollInterval > lookEvery ? 0 : lookEvery * Math.random()));
  }

  async beforeApplicationShutdown(): Promise<void> {
    await withTimeout(stopPatience, this.loop.stop());
  }

  /** Looks for work now, because this process has begun an operation. */
  wake(): void {
    this.loop.wake();
  }

  /**
   * Works until no operation has its next turn within a second.
   *
   * @returns the number of changed deliveries, and false if it ended early
   */
  async drain(signal: AbortSignal): Promise<{ changed: number; isComplete: boolean }> {
    let changed = 0;
    while (!signal.aborted && !this.loop.isStopped) {
      const ofTurn = await this.turn();
      changed += ofTurn ?? 0;
      if (ofTurn !== undefined) continue;
      const next = await this.untilNextTurn();
      if (next === null || next > pace) return { changed, isComplete: true };
      await sleep(Math.max(busyPace, next), undefined, { signal }).catch(() => undefined);
    }
    return { changed, isComplete: false };
  }

  /** Works until nothing is left to do now. */
  private async workOff(): Promise<void> {
    try {
      // One statement, where a turn takes three. Most passes find no operation.
      let next = await this.untilNextTurn();
      if (next !== null) {
        while (!this.loop.isStopped && (await this.turn()) !== undefined);
        next = await this.untilNextTurn();
      }
      const whenIdle = Math.max(lookEvery, this.queue.options.pollInterval);
      this.loop.wake(next === null ? whenIdle : Math.min(lookEvery, Math.max(10, next)));
      this.failing = false;
    } catch (error) {
      // 42501, insufficient_privilege: the role of a process that only records.
      if (codeOf(error) === '42501') return;
      // Claims report an outage.
      if (!this.failing && !isOutage(error)) {
        this.logger.error(`An operation could not be continued (${codeOf(error)}). It is tried again.`);
      }
      this.failing = true;
      this.loop.wake(pace);
    }
  }

  /** In ms; null if no operation is running. */
  private async untilNextTurn(): Promise<number | null> {
    const [row] = await this.reports.alongWith((run) => run<{ ms: number | null }>(nextSql(this.queue.schema)));
    return row!.ms;
  }

  /** @returns the number of deliveries that it changed; undefined if no operation or replay had work to do */
  private async turn(): Promise<number | undefined> {
    return (await this.turnOfOperation()) ?? this.replays.turn();
  }

  private async turnOfOperation(): Promise<number | undefined> {
    const began = performance.now();
    let taken: TakenRow | undefined;
    const turn = this.database.transaction(async (run) => {
      [taken] = await run<TakenRow>(takeSql(this.queue.schema));
      return taken && this.advance(run, taken);
    }, turnTimeout);
    const done = await turn.catch(async (error: unknown) => {
      const isLost = isOutage(error) && !(error instanceof RequestTimeoutError);
      // Otherwise, it would be the first again and block all others. They get two thirds of the time, even if each of
      // its turns times out.
      const wait = Math.max(failedPace, 2 * (performance.now() - began));
      if (taken && !isLost) {
        await this.database.transaction((run) => run(postponeSql(this.queue.schema), [taken!.id, wait]));
      }
      throw error;
    });
    for (const channel of done?.channels ?? []) this.wakeUps.changed(channel);
    return done?.changed.length;
  }

  /** @returns what it changed, with the channels to wake after the commit */
  private async advance(run: WorkerStatement, operation: TakenRow): Promise<Changed> {
    const { id, kind, status, left_ms: left, restart_age_behind: restartAgeBehind } = operation;
    const share = left <= pace ? 1 : pace / left;
    // The column is more precise than a Date.
    const asOf = new Date(operation.started_at.getTime() + 1);
    if (kind === 'retry' || kind === 'send') await judgeProbes(run, this.queue.schema, { id, kind, asOf });
    const most = restartAgeBehind ? withBehind : partSize;
    const slices = await run<SliceRow>(nextIdsSql(this.queue.schema, kind), [id, share, most, asOf]);
    const ids = slices.flatMap((slice) => slice.ids);
    const change = { kind, ids, asOf, restartAgeBehind };
    const { text, values } = changeSql(this.queue.schema, change, this.channels.all());
    const [done] = ids.length === 0 ? [nothing] : await run<Changed>(text, values);
    const { changed, busy, arrived } = done!;
    if (slices.length > 0) await run(noteSql(this.queue.schema), [id, ...notesOf(slices, changed, busy)]);
    // Without slices, first messages are on their way, or the share of this turn was rounded to nothing.
    const isTrying = slices.length > 0 ? slices.every(({ tries }) => tries) : status !== 'running';
    // If one statement can't change the whole share, the next one follows sooner.
    const spread = share < 1 ? pace * Math.min(1, slices.length > 0 ? ids.length / slices[0]!.total : 1) : 0;
    // Each turn stores the ids of locked deliveries again, and a forgotten transaction may lock them for hours.
    const untilFree = busy.length === 0 ? 0 : busy.length === ids.length ? pace : busyPace;
    const onlySkipped = isTrying && ids.length > 0 && changed.length === 0;
    const wait = Math.max(onlySkipped ? 0 : isTrying ? tryingPace : spread, untilFree);
    const count = changed.length + arrived;
    await run(planSql(this.queue.schema), [id, count, ids.length - count - busy.length, wait]);
    return done!;
  }
}

const nothing: Changed = { changed: [], channels: [], busy: [], arrived: 0 };

function notesOf(slices: readonly SliceRow[], changed: readonly string[], busy: readonly string[]): unknown[] {
  const [isChanged, isBusy] = [new Set(changed), new Set(busy)];
  const list = (ids: readonly string[]): string => `{${ids.join()}}`;
  return [
    slices.map(({ channel }) => channel),
    slices.map(({ lane }) => lane),
    slices.map(({ part }) => part),
    slices.map(({ ids }) => ids.length),
    slices.map(({ ids }) => list(ids.filter((id) => !isChanged.has(id)))),
    slices.map(({ ids }) => list(ids.filter((id) => isBusy.has(id)))),
    slices.map(({ tries, ids }) => (tries ? (ids.findLast((id) => isChanged.has(id)) ?? null) : null)),
  ];
}

interface TakenRow {
  readonly id: string;
  readonly kind: OperationKind;
  readonly status: OperationStatus;
  readonly restart_age_behind: boolean;
  readonly started_at: Date;
  readonly left_ms: number;
}

interface SliceRow {
  readonly channel: string;
  readonly lane: string;
  /** Whether the first message of this receiver has not arrived yet. */
  readonly tries: boolean;
  /** Number of deliveries that this turn should change. */
  readonly total: number;
  readonly part: number;
  readonly ids: readonly string[];
}
