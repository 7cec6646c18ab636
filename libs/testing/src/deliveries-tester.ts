// A drain uses the production code. It claims, sends and settles deliveries with the same statements, deadlines and
// decisions as a worker. It sends one delivery at a time, so that scripted responses are used in a known order.
import { setTimeout as delay } from 'node:timers/promises';
import {
  type ChannelHandler,
  type DeliveredByHand,
  type Delivery,
  type DeliveryOperations,
  type DeliveryRecorder,
  type DeliveryStatus,
  type DeliveryWorkers,
  type DraftOf,
  type Duration,
  UnknownChannelError,
} from '../../deliveries/src';
import {
  channelOptionsOf,
  handlersChannel,
  incomingOf,
  isSkipReason,
  type QueueSeam,
  shownTenantOf,
} from '../../queue/src';
import type { Type } from '@nestjs/common';
import type { ModuleRef } from '@nestjs/core';
import { emptyTables } from './empty-tables';
import { refuseProduction } from './refuse-production';
import { EndlessDrainError, NotSettledError } from './errors';
import { readPositiveMs, TestClock } from './test-clock';

/**
 * A filter for recorded deliveries: either an object whose fields must match, or a predicate. Fields that are not given
 * may have any value.
 */
export type Match<T> = Part<T> | ((found: T) => boolean);

/** A deep `Partial` of `T`. Dates and arrays stay whole. */
type Part<T> = T extends Date | readonly unknown[] | string | number | boolean | null | undefined
  ? T
  : T extends object
    ? { readonly [K in keyof T]?: Part<T[K]> }
    : T;

/** Whether a value passes a filter, which is a predicate or a partial object. Without a filter, every value passes. */
function matches<T>(found: T, wanted: Match<T> | undefined): boolean {
  if (wanted === undefined) return true;
  return typeof wanted === 'function' ? (wanted as (found: T) => boolean)(found) : matchesPartially(found, wanted);
}

/** Whether `found` has all fields of `wanted`, at any depth. Arrays must match in length and item by item. */
function matchesPartially(found: unknown, wanted: unknown): boolean {
  if (wanted instanceof Date) return found instanceof Date && found.getTime() === wanted.getTime();
  if (Array.isArray(wanted)) {
    return (
      Array.isArray(found) &&
      found.length === wanted.length &&
      wanted.every((item, index) => matchesPartially(found[index], item))
    );
  }
  if (typeof wanted !== 'object' || wanted === null) return Object.is(found, wanted);
  if (typeof found !== 'object' || found === null) return false;
  return Object.entries(wanted).every(([name, part]) =>
    matchesPartially((found as Record<string, unknown>)[name], part),
  );
}

/** A delivery as stored in the tables, with its event, for assertions in tests. */
export interface TestedDelivery<Payload = unknown, Recipient = unknown> {
  readonly id: string;
  readonly eventId: string;
  readonly channel: string;
  readonly destination: string;
  readonly payload: Payload;
  readonly recipient: Recipient | null;
  readonly orderingKey: string | null;
  readonly lane: string | null;
  readonly tenant: string | null;
  readonly dedupeKey: string | null;
  readonly status: DeliveryStatus;
  /** The number of started attempts. */
  readonly attempts: number;
  /** A status code or a kind of error; null after a success. */
  readonly error: string | null;
  /** What the handler passed to `setOutput`. Left out if there is none. */
  readonly output?: unknown;
  readonly createdAt: Date;
  /** When the delivery is or was due. */
  readonly dueAt: Date;
  readonly deadline: Date | null;
  /** Undefined if clean-up has deleted the event. */
  readonly event: { readonly type: string; readonly payload: unknown; readonly actor: string | null } | undefined;
}

/** A result row of the query that reads deliveries together with their events. */
type DeliveryRow = Omit<TestedDelivery, 'event'> & {
  eventType: string | null;
  eventPayload: unknown;
  actor: string | null;
};

/**
 * Reads deliveries with their events, in the order in which they were recorded.
 *
 * @param channels the names of the channels to read. Default: all channels
 */
async function readDeliveries(
  { database, schema }: QueueSeam,
  channels?: readonly string[],
): Promise<TestedDelivery[]> {
  const text = `SELECT d.id, d.event_id AS "eventId", d.channel, d.destination, d.payload, d.recipient,
            d.ordering_key AS "orderingKey", nullif(d.lane, '') AS lane, nullif(d.tenant, '') AS tenant,
            d.dedupe_key AS "dedupeKey", d.status, d.attempts, d.last_error AS error, d.output,
            d.created_at AS "createdAt", d.due_at AS "dueAt", d.deadline,
            e.type AS "eventType", e.payload AS "eventPayload", e.actor
       FROM ${schema}.deliveries d LEFT JOIN ${schema}.events e ON e.id = d.event_id
      WHERE $1::text[] IS NULL OR d.channel = ANY ($1)
      ORDER BY d.created_at, d.id`;
  const rows = await database.transaction((run) => run<DeliveryRow>(text, [channels ?? null]));
  return rows.map(({ eventType, eventPayload, actor, output, ...delivery }) => ({
    ...delivery,
    ...(output !== null && { output }),
    tenant: shownTenantOf(delivery.channel, delivery.lane, delivery.tenant),
    event: eventType === null ? undefined : { type: eventType, payload: eventPayload, actor },
  }));
}

/**
 * Returns the time until the next pause ends, which may let a schedule record its next run (tick). Returns Infinity if
 * there is no such pause, or no schedule.
 */
async function msUntilTicksResume({ database, schema }: QueueSeam): Promise<number> {
  const text = `SELECT ceil(extract(epoch FROM min(until) - now()) * 1000)::float8 AS ms
       FROM ${schema}.delivery_pauses
      WHERE until > now()
        AND (EXISTS (SELECT FROM ${schema}.stored_schedules()) OR ${schema}.next_event_ticks() IS NOT NULL)`;
  const [next] = await database.poll<{ ms: number | null }>(text);
  return next!.ms ?? Infinity;
}

/** A channel of any type. As in the recorder, the type arguments are invariant, so only `any` accepts them all. */
type AnyChannel = ChannelHandler<any, any, any>;

/** A delivery with the payload and recipient types of its channel. */
type TestedOf<C extends AnyChannel> = TestedDelivery<DraftOf<C>['payload'], NonNullable<DraftOf<C>['recipient']>>;

/** Options of `DeliveriesTester.drain`: which deliveries it sends, and when it stops. */
export interface DrainOptions {
  /**
   * When to stop. Default: when nothing is due now. A duration moves the clock from one due time to the next, until
   * that much time has passed. `'settled'` continues until no delivery is waiting, and records no further ticks of
   * schedules on the way.
   */
  readonly until?: Duration | 'settled';
  /** The channel whose deliveries are sent. Default: all channels. */
  readonly channel?: Type<AnyChannel>;
  /**
   * Maximum number of attempts, to detect endless drains. Default 5,000. With the default backoff, a delivery that
   * always fails makes 200 attempts in a week.
   */
  readonly atMost?: number;
}

/** Options of `DeliveriesTester.settled`, which waits until all deliveries have ended. */
export interface SettledOptions {
  /** How long to wait for workers, in real time. Default `'10s'`. Not used in manual mode. */
  readonly within?: Duration;
}

/** One attempt to send a delivery that `drain` has made, with its outcome. */
export interface PlayedAttempt {
  readonly delivery: Delivery;
  /** How the attempt ended. `lost` means that the claim was lost, or that the outcome could not be stored. */
  readonly outcome: 'succeeded' | 'skipped' | 'retried' | 'failed' | 'cancelled' | 'postponed' | 'lost';
  /** A status code, a kind of error, or the reason of a skip. */
  readonly error?: string;
}

/** Sends and inspects the deliveries of an application in tests. */
export class DeliveriesTester {
  /** Simulates the passage of time for the queue, so that retries and delayed deliveries become due. */
  readonly clock: TestClock;

  constructor(
    private readonly workers: DeliveryWorkers,
    readonly recorder: DeliveryRecorder,
    readonly operations: DeliveryOperations,
    private readonly seam: QueueSeam,
    private readonly moduleRef: ModuleRef,
    readonly mode: 'manual' | 'workers',
    private readonly handlerNames: () => readonly string[] = () => [],
    private readonly isStarted: () => boolean = () => true,
  ) {
    this.clock = new TestClock(seam.database, seam.schema);
  }

  /**
   * Sends due deliveries one after another, in order where they have an ordering key. Uses the same code as workers,
   * from the claim to the stored outcome. Don't call it while workers are running: they would send some of the
   * deliveries.
   *
   * @returns the attempts in order
   * @throws EndlessDrainError, UnknownChannelError, InvalidRequestError
   */
  async drain({ until, channel, atMost = 5_000 }: DrainOptions = {}): Promise<PlayedAttempt[]> {
    const played: PlayedAttempt[] = [];
    let remainingMs = 0;
    if (until === 'settled') remainingMs = Infinity;
    else if (until !== undefined) remainingMs = readPositiveMs('until', until);
    // Schedules never run out, so only a drain for a duration goes on to later ticks.
    const followsTicks = !channel && until !== 'settled';
    let nextTickAt = channel ? Infinity : await this.recordTicks(followsTicks && remainingMs > 0);
    await this.sendAllDue(channel, played, atMost);
    while (remainingMs > 0) {
      const untilDueMs = (await this.clock.untilNext()) ?? Infinity;
      // `untilNext` ignores deliveries that have become due since the last claim. Send those first, because they could
      // expire if the clock moved.
      const before = played.length;
      await this.sendAllDue(channel, played, atMost);
      if (played.length > before) continue;
      const untilTickMs = followsTicks ? Math.max(1, Math.ceil(nextTickAt - performance.now())) : Infinity;
      const next = Math.min(untilDueMs, untilTickMs);
      if (!Number.isFinite(next) || next > remainingMs) break;
      await this.clock.advance(next);
      remainingMs -= next;
      if (followsTicks) nextTickAt = await this.recordTicks(true);
      await this.sendAllDue(channel, played, atMost);
    }
    if (Number.isFinite(remainingMs) && remainingMs > 0) await this.clock.advance(remainingMs);
    // Otherwise a timer would decide whether the test finds its attempts in a log.
    if (played.length > 0) await this.seam.writeAttemptLogs();
    return played;
  }

  /**
   * Returns a channel's committed deliveries, in the order in which they were recorded.
   *
   * @param match fields that they must have, or a predicate
   * @throws UnknownChannelError for a class without `@DeliveryChannel`
   */
  async recorded<C extends AnyChannel>(channel: Type<C>, match?: Match<TestedOf<C>>): Promise<TestedOf<C>[]> {
    const found = await readDeliveries(this.seam, [channelName(channel)]);
    return (found as TestedOf<C>[]).filter((delivery) => matches(delivery, match));
  }

  /**
   * Returns a handler's committed deliveries, in the order in which they were recorded.
   *
   * @param handler the `name` in `@DeliveryHandler`
   * @param match fields that they must have, or a predicate
   * @throws UnknownChannelError if the application has no such handler
   */
  async recordedFor(handler: string, match?: Match<TestedDelivery<any>>): Promise<TestedDelivery[]> {
    const known = this.handlerNames();
    if (!known.includes(handler)) {
      throw new UnknownChannelError(`There is no handler "${handler}". Known handlers: ${known.join(', ') || 'none'}.`);
    }
    const found = await readDeliveries(this.seam, [handlersChannel, incomingOf(handlersChannel)]);
    return found.filter((delivery) => delivery.lane === handler && matches(delivery, match));
  }

  /**
   * Returns the options of `EmailQueue.sendMail` for the committed emails that have not been sent, oldest first. Call
   * it before `drain`, because an email is deleted once it was sent.
   *
   * @example
   *   const [reset] = await tester.queuedEmails({ to: 'ada@example.com' });
   *
   * @param match options that they must have, or a predicate
   * @throws UnknownChannelError if `EmailModule` lacks the option `encryptionKeys`
   */
  async queuedEmails(
    match?: Record<string, unknown> | ((mail: Record<string, any>) => boolean),
  ): Promise<Record<string, any>[]> {
    const { queuedEmails } = this.seam;
    if (!queuedEmails) {
      throw new UnknownChannelError(
        'The application has no EmailQueue. Import EmailModule with the option encryptionKeys.',
      );
    }
    return (await queuedEmails.readAll()).filter((mail) =>
      matches<Record<string, unknown>>(mail, match as Match<Record<string, unknown>>),
    );
  }

  /**
   * Waits until all deliveries have ended. In manual mode, it drains them; otherwise it waits for the workers.
   *
   * @returns all deliveries of all channels
   * @throws NotSettledError when some are still pending; EndlessDrainError
   */
  async settled({ within = '10s' }: SettledOptions = {}): Promise<TestedDelivery[]> {
    if (this.mode === 'manual') await this.drain({ until: 'settled' });
    else await this.workers.recordTicks();
    const deadline = performance.now() + readPositiveMs('within', within);
    for (;;) {
      const all = await readDeliveries(this.seam);
      const pending = all.filter(({ status }) => status === 'pending');
      if (pending.length === 0) return all;
      if (this.mode === 'manual' || performance.now() > deadline) {
        throw new NotSettledError(pending.map(describePendingDelivery), notSettledAdvice[this.mode]);
      }
      await delay(10);
    }
  }

  /**
   * Deletes all deliveries, events, pauses, webhook endpoints and messages, sent or received. After `app.init()`,
   * webhook namespaces stay, with their whole quota. Call it before `app.init()` to delete those too, and to keep
   * workers from sending what the last run left.
   *
   * @throws DeliveriesOptionsError if a production process is live on the tables
   */
  async reset(): Promise<void> {
    await refuseProduction(this.seam);
    await emptyTables(this.seam, this.isStarted());
    // Schedules begin anew, before the test moves the clock.
    if (this.isStarted()) await this.workers.recordTicks();
  }

  /** Returns the application's instance of a channel class. */
  handlerOf<C extends AnyChannel>(channel: Type<C>): C {
    return this.moduleRef.get(channel, { strict: false });
  }

  /**
   * Records the due runs (ticks) of all schedules.
   *
   * @param waitsForTicks whether the drain waits for later ticks
   * @returns when the next tick may be due, by `performance.now()`
   */
  private async recordTicks(waitsForTicks: boolean): Promise<number> {
    const untilResumeMs = waitsForTicks ? await msUntilTicksResume(this.seam) : Infinity;
    const resumeAt = untilResumeMs + performance.now();
    const untilNextTickMs = await this.workers.recordTicks();
    return Math.min(resumeAt, untilNextTickMs + performance.now());
  }

  /**
   * Sends deliveries one at a time until none is due, and appends each attempt to `played`.
   *
   * @throws EndlessDrainError after more than `atMost` attempts
   */
  private async sendAllDue(
    channel: Type<AnyChannel> | undefined,
    played: PlayedAttempt[],
    atMost: number,
  ): Promise<void> {
    for (;;) {
      const delivered = await this.workers.sendDue(channel);
      if (!delivered) return;
      if (played.length >= atMost) throw new EndlessDrainError(played.length);
      played.push(...[delivered, ...(delivered.others ?? [])].map(toPlayedAttempt));
    }
  }
}

/** The advice in a `NotSettledError`, for each mode of the tester. */
const notSettledAdvice = {
  manual:
    'None of them is scheduled: they are paused, blocked by a failed delivery with their ordering key, or of a channel that this application ' +
    'does not have. Retry or cancel failed deliveries, and resume what is paused.',
  workers: 'Set a longer within, call clock.advance, or check why they are pending.',
};

/** Describes a pending delivery in one line of a `NotSettledError`, without its payload. */
const describePendingDelivery = ({ id, channel, destination, attempts, error, orderingKey }: TestedDelivery): string =>
  `  ${id} of ${channel} to ${destination}: ${attempts} attempts, ${error ?? 'no error'}${orderingKey === null ? '' : `, in order by ${orderingKey}`}`;

/**
 * Returns the name in a channel's `@DeliveryChannel`.
 *
 * @throws UnknownChannelError if the class lacks that decorator
 */
function channelName(channel: Type<AnyChannel>): string {
  const name = channelOptionsOf(channel)?.name;
  if (name !== undefined) return name;
  throw new UnknownChannelError(`${channel?.name ?? String(channel)} is not a channel: it lacks @DeliveryChannel.`);
}

/** Converts the workers' report of one send to the attempt that `drain` returns. */
function toPlayedAttempt({ delivery, settlement, result }: DeliveredByHand): PlayedAttempt {
  if (result === 'postponed') return { delivery, outcome: result };
  if (!settlement || result !== 'settled') return { delivery, outcome: 'lost' };
  const { status, attempt } = settlement;
  const outcomes = { pending: 'retried', succeeded: isSkipReason(attempt?.error) ? 'skipped' : 'succeeded' } as const;
  const outcome = status === 'failed' || status === 'cancelled' ? status : outcomes[status];
  return attempt ? { delivery, outcome, error: attempt.error } : { delivery, outcome };
}
