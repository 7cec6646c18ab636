import { Injectable, type OnModuleDestroy } from '@nestjs/common';
import { didYouMean, uuidIn } from '../../../options/src';
import {
  BatchLoader,
  DeliveryNotFoundError,
  inOwnContext,
  KnownHandlers,
  OwnDatabase,
  Queue,
  within,
} from '../../../queue/src';
import { read } from '../find/read';
import type { JobStatus, WaitOptions } from './job-status';
import { PollTicks } from './poll-ticks';
import { statusSql, storedDeliveriesSql } from './status.sql';

/** The pauses between the polls of a wait, in ms. The last one repeats. */
const pauses = [25, 25, 25, 25, 50, 50, 50, 50, 100, 100, 100, 100, 250, 250, 250, 250, 500];

/** How long a shutdown waits for the last poll, in ms. */
const lastPoll = 1_000;

interface Question {
  readonly eventId: string;
  readonly handler: string;
  /** Whether it needs the output and the payload even if the delivery is pending. */
  readonly isWhole: boolean;
}

/** Waits for deliveries by polling. One statement is under way at a time, and answers all waits that are due. */
@Injectable()
export class Waits implements OnModuleDestroy {
  private readonly statuses: BatchLoader<Question, JobStatus | undefined>;
  private readonly isDelivery: BatchLoader<string, boolean>;
  private readonly ticks = new PollTicks();
  private readonly running = new Set<Promise<JobStatus>>();
  private isClosing = false;

  constructor(
    { schema }: Queue,
    database: OwnDatabase,
    private readonly handlers: KnownHandlers,
  ) {
    const text = statusSql(schema);
    this.statuses = new BatchLoader(async (questions) => {
      const values = (['eventId', 'handler', 'isWhole'] as const).map((key) => questions.map((each) => each[key]));
      const rows = await inOwnContext(() => database.rows<JobStatus & { n: number }>(text, values));
      const found = new Map(rows.map(({ n, ...status }) => [n, status]));
      return questions.map((_, index) => found.get(index + 1));
    });
    this.isDelivery = new BatchLoader(async (ids) => {
      const rows = await inOwnContext(() => database.rows<{ id: string }>(storedDeliveriesSql(schema), [ids]));
      const stored = new Set(rows.map(({ id }) => id));
      return ids.map((id) => stored.has(id));
    });
  }

  async waitFor(id: unknown, name: unknown, options: WaitOptions): Promise<JobStatus> {
    const { timeout, signal } = Object(options) as Partial<WaitOptions>;
    const endsAt = performance.now() + read.duration(timeout, 'timeout');
    const handler = read.text(name, 'handler');
    if (signal !== undefined && !(signal instanceof AbortSignal)) read.refuse('signal', 'must be an AbortSignal');
    const eventId = uuidIn(id);
    if (eventId === undefined) throw this.notFound(String(id), handler);
    // Node warns of a leak if many waits listen to one signal.
    const wait = this.poll({ eventId, handler, isWhole: true }, endsAt, signal && AbortSignal.any([signal]));
    this.running.add(wait);
    return wait.finally(() => this.running.delete(wait));
  }

  /** Runs after the workers have stopped, and before the HTTP server waits for its open requests. */
  async onModuleDestroy(): Promise<void> {
    this.isClosing = true;
    this.ticks.wakeAll();
    await within(lastPoll, Promise.allSettled(this.running));
  }

  private async poll(question: Question, endsAt: number, signal: AbortSignal | undefined): Promise<JobStatus> {
    const isOver = (): boolean => this.isClosing || signal?.aborted === true || performance.now() >= endsAt;
    const known = await this.statusOf(question);
    if (known.status !== 'pending' || isOver()) return known;
    for (let polls = 0; ; polls += 1) {
      if (!isOver()) await this.ticks.next(pauses[polls] ?? pauses.at(-1)!, endsAt - performance.now(), signal);
      const isLast = isOver();
      const found = await this.statusOf({ ...question, isWhole: isLast }).catch(unlessNotFound);
      if (found && (isLast || found.status !== 'pending')) return found;
      // The job outlasts a restart of PostgreSQL, so the wait does too. The delivery was pending when it was last seen.
      if (!found && isOver()) return known;
    }
  }

  private async statusOf(question: Question): Promise<JobStatus> {
    const found = await this.statuses.load(question);
    if (found) return found;
    const { eventId, handler } = question;
    // It only improves the advice, so its failure must not replace the error.
    if (!(await this.isDelivery.load(eventId).catch(() => false))) throw this.notFound(eventId, handler);
    const advice = 'This is the id of a delivery. Pass the eventId that emit returned, or call show with this id.';
    throw new DeliveryNotFoundError(eventId, false, handler, advice);
  }

  private notFound(eventId: string, handler: string): DeliveryNotFoundError {
    const { names } = this.handlers;
    // A process that knows no handler at all may not have read those of the others.
    if (names.length === 0 || names.includes(handler)) return new DeliveryNotFoundError(eventId, false, handler);
    const advice = `No known handler has this name${didYouMean(handler, names)}. Pass the option name of its decorator.`;
    return new DeliveryNotFoundError(eventId, false, handler, advice);
  }
}

function unlessNotFound(error: unknown): undefined {
  if (error instanceof DeliveryNotFoundError) throw error;
  return undefined;
}
