import { Injectable } from '@nestjs/common';
import { v7 as uuidv7 } from 'uuid';
import { onlyRow, OwnDatabase } from '../../../../queue/src';
import { optionalDelay } from './delay';
import { OperationRunner } from './operation-runner';
import { readActor, checkLimit, isUuid, optionalText, refuseUnknownKeys } from '../../core/conditions';
import { read } from '../../core/read';
import { noSkips, type Replay, type ReplayOptions, type ReplayPreview, type ReplayRequest } from '../replay/replay';
import { ReplayPlanner } from '../replay/replay-planner';
import { ReplaySteps } from '../replay/replay-steps';
import { beginSql, replaysSql, stopSql } from '../replay/replay.sql';

/** The timeout for storing or stopping a replay. */
const changeTimeoutMs = 10_000;

/** Begins, lists and stops replays. `ReplaySteps` does the work. */
@Injectable()
export class Replays {
  constructor(
    private readonly database: OwnDatabase,
    private readonly planner: ReplayPlanner,
    private readonly steps: ReplaySteps,
    private readonly runner: OperationRunner,
  ) {}

  async preview(request: ReplayRequest): Promise<ReplayPreview> {
    return (await this.planner.plan(request)).preview;
  }

  /** Stores a new replay, runs a first step, and leaves the rest to the background. */
  async begin(request: ReplayRequest, options: ReplayOptions): Promise<Replay & Pick<ReplayPreview, 'warnings'>> {
    const actor = readActor(options);
    refuseUnknownKeys(options, ['actor', 'over']);
    const over = optionalDelay(options.over, 'over') ?? 0;
    const { handler, eventId, range, preview } = await this.planner.plan(request);
    const { count, capped, warnings } = preview;
    if (capped && over > 0) {
      read.refuse('over', 'needs the number of events, and there are too many to count. Choose a shorter period');
    }
    const values = {
      ...range,
      id: uuidv7(),
      handler,
      destinations: JSON.stringify(range.destinations),
      actor,
      expected: count,
      capped,
      gapMs: over / Math.max(1, count),
      skipped: JSON.stringify(noSkips),
      eventId,
    };
    const rows: Replay[] = await this.database.transaction((run) => run(beginSql, values), changeTimeoutMs);
    // Run a step now, so that a drain right after this call finds the first events. If the step fails, the runner
    // repeats it and logs the error.
    await this.steps.step().catch(() => undefined);
    this.runner.wake();
    return { ...onlyRow(rows), warnings };
  }

  async stop(id: string, options: { readonly actor: string }): Promise<Replay> {
    const actor = readActor(options);
    await this.getById(id);
    await this.database.transaction((run) => run(stopSql, { id, actor, auditEventId: uuidv7() }), changeTimeoutMs);
    return this.getById(id);
  }

  async getById(id: string): Promise<Replay> {
    const [found]: Replay[] = isUuid(id) ? await this.database.rows(replaysSql, { id, handler: null, limit: 1 }) : [];
    return found ?? read.refuse('id', 'must be that of a replay');
  }

  async list(filter: { readonly handler?: string; readonly limit?: number }): Promise<Replay[]> {
    refuseUnknownKeys(filter, ['handler', 'limit']);
    const values = {
      id: null,
      handler: optionalText(filter.handler, 'handler'),
      limit: checkLimit(filter.limit, 20, 1_000),
    };
    return this.database.rows(replaysSql, values);
  }
}
