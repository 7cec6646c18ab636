import { setTimeout as sleep } from 'node:timers/promises';
import { type Attempt, type Obstacles, type Outcome, postponed } from '../../../deliveries/src';
import {
  type Groups,
  isByWorker,
  keepPlaceOf,
  type LimitedGroups,
  maxBriefHoldMs,
  paceKeys,
  paceKeySql,
  Pacer,
  type PlaceInQueue,
  placeInQueue,
  type QueueSeam,
  RateLearner,
  type RefusedRequest,
  type RequestPace,
  retryAfterMs,
  slotOf,
} from '../../../queue/src';
import { minuteMs, secondMs } from '../../../utils/src';
import { mayBeThrottle } from '../answers/judge';
import { verdictOf } from '../answers/results';
import { domainOf } from '../compose/address';
import type { PreparedEmail, TransportContext, TransportName, TransportResult } from '../transport';
import { NewEmails } from './new-emails';
import { RoundRobinWaiters } from './round-robin-waiters';

/**
 * How far ahead the rate limiter reserves permits. Only as many emails of a queue as fit into this time ask for one, so
 * that later emails can't take the permits of earlier ones.
 */
const reservationWindowSeconds = 0.5;
/** How often an email that waits for the rate limit checks whether it has reached the front of its queue. */
const queuePollIntervalMs = 50;
/** The shortest wait before a rate-limited email goes back to the queue, which claims and loads it again at once. */
const minWaitBeforeRequeueMs = 200;
/** Beside other transports, only the emails of a throttled one that fit into this time wait in the workers' slots. */
const sharedSlotsWindowSeconds = 0.1;
/** How far into the future the returns of the other emails of that transport are spread. */
const maxPostponeMs = 2 * minuteMs;
/** The shortest time for which an email keeps its place under a rate that concerns only a few mailboxes or domains. */
const minKeepsPlaceMs = 2 * secondMs;
/**
 * How long the first cuts of a rate take. A backlog keeps its order meanwhile, because refused emails that get ahead of
 * it would be refused again, and their backoff would grow.
 */
const rateSearchMs = 5 * secondMs;
/** After this long without an accepted email, only a reply that names a rate limit counts as a throttle. */
const maxThrottledSilenceMs = minuteMs;
/** The note about a throttled transport ends after this long without a refusal. */
const throttleNoteMs = 2 * minuteMs;

/** How often a process renews the mark of a channel whose emails wait. It counts for 30 seconds. */
const markIntervalMs = 10 * secondMs;

/** Marks a channel whose emails wait for a rate limit, for the database's function `is_paced`. $1 channel */
const markPacedSql = (schema: string): string => `
INSERT INTO ${schema}.webhook_paces (id, next_at) VALUES (${paceKeySql.pacedChannel('$1::text')}, now())
ON CONFLICT (id) DO UPDATE SET next_at = excluded.next_at`;

/** The emails of this process that wait for one rate limit. */
interface RateQueue {
  /** The key of the limit. */
  readonly key: string;
  readonly waiters: RoundRobinWaiters;
  /** When the last postponed email is due again, by `performance.now()`. */
  lastPostponedDueAt: number;
  /** Ends the note that the transport throttles. */
  noteTimer?: NodeJS.Timeout;
}

/** Keeps emails to the module's `perSecond`, or else to a rate that is learned from each transport's refusals. */
export class EmailRates {
  private readonly pacer: Pacer;
  private readonly learner: RateLearner;
  private readonly newEmails: NewEmails;
  private readonly queuesByKey = new Map<string, RateQueue>();
  /** When this process last marked each channel as paced, by `performance.now()`. */
  private readonly markedAtByChannel = new Map<string, number>();

  constructor(
    private readonly seam: QueueSeam,
    private readonly obstacles: Obstacles,
    private readonly limits: { readonly connections: number; readonly perSecond: number | undefined },
    private readonly hasSingleTransport: () => boolean,
  ) {
    this.pacer = new Pacer(seam);
    this.learner = new RateLearner(seam);
    this.newEmails = new NewEmails(seam);
  }

  /**
   * Waits for the rate limit in the worker's slot. Emails have no lane to hold, so postponing them at once would make
   * the workers claim the whole backlog again and again.
   *
   * @param reservedForSendMs how much of the attempt's time must remain for sending
   * @returns undefined when the email may be sent, and otherwise the outcome of its attempt
   */
  async wait(
    channel: string,
    email: PreparedEmail,
    attempt: Attempt,
    reservedForSendMs: number,
  ): Promise<Outcome | undefined> {
    const queue = this.queueOf(email.transport);
    const groups = groupsOf(email);
    const position = placeInQueue(attempt);
    queue.waiters.add(position);
    try {
      for (;;) {
        const pace = await this.paceOf(queue, groups, attempt);
        const pausedAlone = this.postponeIfPausedAlone(queue, groups, attempt);
        if (pausedAlone || !pace) return pausedAlone;
        const pausedForMs = Math.ceil(pace.pausedForMs);
        if (pausedForMs > maxBriefHoldMs && slotOf(attempt)?.isInDrain) return postponed(pausedForMs);
        const isInTheWay = this.sharesSlots && !queue.waiters.isInFront(position, this.maxWaiters(pace.perSecond));
        if (isInTheWay) return this.postponeBehindOthers(queue, pace);
        const outcome = await this.waitForPermit(
          queue,
          position,
          groups,
          pace,
          attempt.remaining() - reservedForSendMs,
        );
        if (outcome?.type !== 'postponed') return outcome;
        this.markPaced(channel);
        const givesWay = pace.only !== undefined && (await this.mustGiveWay(channel, position, pace.only));
        // After a pause, the emails that haven't been refused go first.
        if (givesWay) return postponed(attempt.number > 1 ? pausedForMs : 0);
        const isTooLate = attempt.signal.aborted || attempt.remaining() - outcome.delay < reservedForSendMs;
        // The email will be loaded again. Until its permit is near, it only keeps its place, and needs no open files.
        if (isTooLate) email.discard?.();
        const waitMs = Math.max(outcome.delay, isTooLate ? minWaitBeforeRequeueMs : 0);
        await sleep(Math.min(waitMs, attempt.remaining() / 2));
        if (isTooLate) return keepPlaceOf(attempt);
      }
    } finally {
      queue.waiters.delete(position);
    }
  }

  /** Postpones an email that would only wait for a connection, behind others that wait for a learned rate. */
  async postponeIfInTheWay(email: PreparedEmail, attempt: Attempt): Promise<Outcome | undefined> {
    if (!this.sharesSlots) return undefined;
    const queue = this.queueOf(email.transport);
    const pace = await this.paceOf(queue, groupsOf(email), attempt);
    const isInTheWay = pace && queue.waiters.countIn(placeInQueue(attempt).queue) >= this.maxWaiters(pace.perSecond);
    return isInTheWay ? this.postponeBehindOthers(queue, pace) : undefined;
  }

  /**
   * Hands an email to its transport, and learns from the result. A throttled email is retried with its backoff, and
   * only the others slow down.
   */
  async send(email: PreparedEmail, attempt: Attempt, context: TransportContext): Promise<TransportResult> {
    if (!this.learnsFrom(attempt)) return email.send(context);
    const queue = this.queueOf(email.transport);
    const groups = groupsOf(email);
    const startedAt = this.learner.startTime();
    const result = await this.learner.send(queue.key, () => email.send(context));
    const { outcome } = result;
    if (outcome?.type === 'succeeded') this.learner.accepted(queue.key, groups, startedAt);
    if (outcome?.type !== 'retry') return result;

    const verdict = verdictOf(result);
    const isThrottle =
      verdict.concerns === 'rate' ||
      (mayBeThrottle(verdict) && (await this.learner.hasAcceptedWithin(queue.key, maxThrottledSilenceMs)));
    if (isThrottle) {
      const refused = this.learner.refused(
        queue.key,
        groups,
        startedAt,
        retryAfterMs(outcome.retryAfter, Date.now()) ?? 0,
      );
      void this.slowDown(email.transport, groups, refused);
    }
    return result;
  }

  /** Whether an attempt follows and teaches a learned rate. Those of the testing kit don't. */
  private learnsFrom(attempt: Attempt): boolean {
    return this.limits.perSecond === undefined && isByWorker(attempt);
  }

  /** Whether emails that wait for a learned rate take the workers' slots from other transports. */
  private get sharesSlots(): boolean {
    return this.limits.perSecond === undefined && !this.hasSingleTransport();
  }

  private async paceOf({ key }: RateQueue, groups: Groups, attempt: Attempt): Promise<RequestPace | undefined> {
    const { perSecond } = this.limits;
    if (perSecond !== undefined) return { perSecond, pausedForMs: 0 };
    return this.learnsFrom(attempt) ? this.learner.pace(key, groups) : undefined;
  }

  /** Postpones an email whose mailbox or domain is refused while others are accepted. */
  private postponeIfPausedAlone({ key }: RateQueue, groups: Groups, attempt: Attempt): Outcome | undefined {
    const pausedForMs = this.learnsFrom(attempt) ? this.learner.pausedAloneForMs(key, groups) : 0;
    return pausedForMs > 0 ? postponed(Math.ceil(pausedForMs)) : undefined;
  }

  /**
   * Waits for a permit, if the email may reserve one now.
   *
   * @param spareMs how long the attempt may wait
   * @returns undefined when the permit has come, and otherwise a postponement until the email should ask again
   */
  private async waitForPermit(
    { key, waiters }: RateQueue,
    position: PlaceInQueue,
    groups: Groups,
    { perSecond, pausedForMs }: RequestPace,
    spareMs: number,
  ): Promise<Outcome | undefined> {
    if (pausedForMs > 0) return postponed(Math.ceil(Math.min(pausedForMs, secondMs)));
    const reservablePermits = Math.ceil(perSecond * reservationWindowSeconds);
    if (!waiters.isInFront(position, reservablePermits)) return postponed(queuePollIntervalMs);
    // An email without a backlog, such as a recovery link, must not lose each race against the backlogs.
    const isAlone = waiters.countIn(position.queue) === 1;
    const permit = this.pacer.wait(key, perSecond, isAlone ? spareMs : 0);
    if (key === paceKeys.allEmails) return permit;

    // Without a usable row, the email is sent unpaced.
    const outcome = await permit.catch(() => undefined);
    if (outcome) return outcome;
    const pace = await this.learner.pace(key, groups);
    const hasPauseBegun = (pace?.pausedForMs ?? 0) > 0 || this.learner.pausedAloneForMs(key, groups) > 0;
    return hasPauseBegun ? postponed(0) : undefined;
  }

  /**
   * Whether an email goes to the back of its queue, in case emails for other recipients wait behind it. Only running
   * their handlers shows that. A backlog for one domain can be large, so this gets rarer while no such email is found.
   */
  private async mustGiveWay(channel: string, { dueAt }: PlaceInQueue, limited: LimitedGroups): Promise<boolean> {
    const { level, msSinceBystander, msSincePaced, now } = limited;
    const waitedMs = now - dueAt / 1_000;
    const isAboutMailboxes = level === 0;
    if (isAboutMailboxes) return waitedMs > minKeepsPlaceMs;
    if (msSinceBystander !== undefined) return waitedMs > Math.max(minKeepsPlaceMs, msSinceBystander / 4);

    // Every email that has been loaded was for these domains, so only new ones can be for others.
    const keepsPlaceMs = Math.max(rateSearchMs, msSincePaced / 4);
    return waitedMs > keepsPlaceMs && this.newEmails.areDueIn(channel, keepsPlaceMs / 4);
  }

  /** How many emails of one queue may wait for a learned rate, if other transports need the slots too. */
  private maxWaiters(perSecond: number): number {
    return Math.min(this.limits.connections, Math.ceil(perSecond * sharedSlotsWindowSeconds) + 1);
  }

  /** Postpones an email. The postponed ones return at twice the rate, so that they keep up if it grows. */
  private postponeBehindOthers(queue: RateQueue, { perSecond, pausedForMs }: RequestPace): Outcome {
    const now = performance.now();
    const spacingMs = secondMs / (2 * perSecond);
    const nextFreeAt = Math.max(queue.lastPostponedDueAt + spacingMs, now + Math.max(pausedForMs, secondMs));
    queue.lastPostponedDueAt = Math.min(nextFreeAt, now + maxPostponeMs);
    return postponed(Math.ceil(queue.lastPostponedDueAt - now));
  }

  /** Tells the dashboard and the metrics that the channel's backlog waits for a rate, not for workers. */
  private markPaced(channel: string): void {
    const now = performance.now();
    if (now - (this.markedAtByChannel.get(channel) ?? -Infinity) < markIntervalMs) return;
    this.markedAtByChannel.set(channel, now);
    // Without the mark, the backlog only gets a warning instead of a note.
    this.seam.queryForSend('email_mark_paced', markPacedSql(this.seam.schema), [channel]).catch(() => undefined);
  }

  /** Adjusts a transport's rate after a refusal. Logs once that it throttles, and when it has stopped. */
  private async slowDown(transport: TransportName, groups: Groups, refused: RefusedRequest): Promise<void> {
    const queue = this.queueOf(transport);
    await this.learner.slowDown(queue.key, refused);
    if (!refused.concernsRate || !(await this.learner.pace(queue.key, groups))) return;

    const key = `email:throttled:${transport}`;
    const who = `The relay or provider${this.hasSingleTransport() ? '' : ` of the transport "${transport}"`}`;
    this.obstacles.report(key, {
      problem: `${who} asks to slow down, so emails are sent at the rate that it accepts.`,
      action: 'No action is needed. If you know its limit, perSecond in EmailModule avoids the refusals.',
      solved: `${who} no longer asks to slow down.`,
      isNote: true,
      isStored: true,
    });
    clearTimeout(queue.noteTimer);
    queue.noteTimer = setTimeout(() => this.obstacles.clear(key), throttleNoteMs).unref();
  }

  private queueOf(transport: TransportName): RateQueue {
    const key = this.limits.perSecond === undefined ? paceKeys.emailTransport(transport) : paceKeys.allEmails;
    const queue = this.queuesByKey.get(key) ?? { key, waiters: new RoundRobinWaiters(), lastPostponedDueAt: 0 };
    this.queuesByKey.set(key, queue);
    return queue;
  }
}

/** Returns an email's mailbox and its domain, for each of which a relay may have a limit. */
const groupsOf = ({ to }: PreparedEmail): Groups => [to.toLowerCase(), domainOf(to).toLowerCase()];
