// The log of attempts marks a postponed 429 with the cause `throttled`, and so counts these refusals for all processes.
// The count has a limit, so that no endpoint can cause endless requests.
import { setTimeout as sleep } from 'node:timers/promises';
import { type Attempt, type Delivery, type Outcome, postponed } from '../../../../deliveries/src';
import {
  BatchLoader,
  isByWorker,
  maxBriefHoldMs,
  maxRequestedPauseMs,
  minPauseMs,
  NamedSql,
  paceKeys,
  Pacer,
  type QueueSeam,
  RateLearner,
  type RequestPace,
  slotOf,
  webhooksChannel,
} from '../../../../queue/src';
import { BoundedMap, minuteMs, secondMs } from '../../../../utils/src';
import { GivingWay } from './giving-way';
import type { Shipment } from './shipment.sql';
import { WaitingTypes } from './waiting-types';
import { isThrottledSql } from '../log/attempt-reason';
import type { MessageReference } from '../publish/publisher';

/** An endpoint that has accepted nothing for this long is not throttling, but broken. */
const maxThrottledSilenceMs = 5 * minuteMs;
/** How long a refusal by a silent endpoint waits for the requests beside it. Refusing is faster than accepting. */
const firstAcceptanceWaitMs = secondMs;
/**
 * How many refusals of one message may pause the others. That many rounds lead from the first rate to one per second.
 * After those, the message itself may be the cause.
 */
const maxSharedRefusals = 5;
/**
 * How long a message waits alone, on average, after each further refusal. When these are used up, its refusals count as
 * attempts.
 */
const waitsAloneMs = [8 * secondMs, 16 * secondMs, 32 * secondMs];
/** How long a pause for a few event types holds their lane, before the worker checks whether other types wait. */
const maxHoldMs = 8 * secondMs;
/** The time after a message of another type during which a process expects more of them. */
const bystandersExpectedForMs = 30 * secondMs;
/** The number of endpoints whose last refusal a process remembers. */
const maxRefusingEndpoints = 10_000;

/**
 * Reads for each refused request when its endpoint last accepted one, and how often this message was throttled before.
 * The log of attempts has that count for all processes.
 *
 * `$since` says when each delivery was recorded or retried by hand.
 */
const refusalHistorySql = new NamedSql(
  ['endpoints', 'messages', 'since'],
  (schema) => `
SELECT date_part('epoch', clock_timestamp() - greatest(
         (SELECT p.accepted_at FROM ${schema}.webhook_paces p WHERE p.id = wanted.endpoint::text),
         (SELECT r.last_success_at FROM ${schema}.delivery_receivers r
           WHERE r.channel = '${webhooksChannel}' AND r.lane = wanted.endpoint::text)
       )) * 1000 AS ms_since_accepted,
       (SELECT count(*)::integer FROM ${schema}.webhook_attempts a
         WHERE a.endpoint_id = wanted.endpoint AND a.message_id = wanted.message
           AND a.started_at >= wanted.since AND ${isThrottledSql}) AS refusals
  FROM unnest($endpoints::uuid[], $messages::uuid[], $since::timestamptz[])
  WITH ORDINALITY AS wanted (endpoint, message, since, number)
 ORDER BY wanted.number`,
);

/** A row of {@link refusalHistorySql}. */
interface RefusalHistory {
  readonly ms_since_accepted: number | null;
  readonly refusals: number;
}

/** One attempt to send a message to an endpoint. */
export interface EndpointAttempt {
  readonly delivery: Delivery<MessageReference>;
  readonly attempt: Attempt;
  readonly endpoint: Pick<Shipment, 'id' | 'per_second' | 'health'>;
  /** The message's event type. */
  readonly type: string;
  /** False for tests and for attempts that a person has asked for. */
  readonly isAutomatic: boolean;
}

/** Keeps the requests to each endpoint to its `perSecond`, or else to a rate that is learned from its 429 responses. */
export class EndpointRates {
  private readonly pacer: Pacer;
  private readonly learner: RateLearner;
  private readonly waitingTypes: WaitingTypes;
  private readonly givingWay = new GivingWay();
  /** The version of each endpoint's health at its last refusal. A repair raises it, and ends the pause. */
  private readonly refusedVersions = new BoundedMap<string, number>(maxRefusingEndpoints);
  private readonly historyLoader = new BatchLoader((refused: readonly EndpointAttempt[]) =>
    this.readHistories(refused),
  );

  constructor(private readonly seam: QueueSeam) {
    this.pacer = new Pacer(seam);
    this.learner = new RateLearner(seam);
    this.waitingTypes = new WaitingTypes(seam);
  }

  /**
   * Reserves a permit for the request, as `Pacer.approach` does.
   *
   * @returns undefined if no rate applies to the request
   */
  async approach(request: EndpointAttempt): Promise<Outcome | (() => Promise<void>) | undefined> {
    const { id, per_second: perSecond } = request.endpoint;
    const key = paceKeys.lane(id);
    const slot = slotOf(request.attempt);
    if (perSecond !== null) return this.pacer.approach(key, perSecond, slot);
    if (!learnsRate(request)) return undefined;

    const pace = await this.learner.pace(key, [request.type]);
    const isRepaired = this.refusedVersions.get(id) !== request.endpoint.health.version;
    const pausedAloneForMs = isRepaired ? 0 : this.learner.pausedAloneForMs(key, [request.type]);
    if (pausedAloneForMs > 0) return this.giveWay(request, pausedAloneForMs);
    if (!pace) return undefined;
    const pausedForMs = isRepaired ? 0 : pace.pausedForMs;
    const givesWay = await this.mustGiveWay(request, { ...pace, pausedForMs });
    if (givesWay && pausedForMs > 0) return this.giveWay(request, pausedForMs);
    // The pacer enforces the shortest pause, and keeps the message's place.
    if (pausedForMs > minPauseMs) return holdLane(pace, 0);
    const permit = await this.pacer.approach(key, pace.perSecond, givesWay ? undefined : slot).catch(() => undefined);
    return givesWay && typeof permit === 'object' ? this.giveWay(request, 0) : permit;
  }

  /** Returns the start of a request for {@link learn}. Requests within one tick of the clock keep their order. */
  startTime(): number {
    return this.learner.startTime();
  }

  /** Sends a request, which counts as in flight until it ends. */
  send<Result>({ endpoint }: EndpointAttempt, request: () => Promise<Result>): Promise<Result> {
    return this.learner.send(paceKeys.lane(endpoint.id), request);
  }

  /**
   * Learns from the outcome of a request. Returns that outcome, or a postponement in place of a 429 that shall not
   * count as an attempt.
   *
   * @param startedAt when the request began, by {@link startTime}
   */
  async learn(request: EndpointAttempt, outcome: Outcome, startedAt: number): Promise<Outcome> {
    if (!learnsRate(request)) return outcome;
    const key = paceKeys.lane(request.endpoint.id);
    if (outcome.type === 'succeeded') this.learner.accepted(key, [request.type], startedAt);
    if (outcome.type !== 'retry' || outcome.kind !== '429') return outcome;
    const requestedPauseMs = Number(outcome.retryAfter ?? 0);
    if (requestedPauseMs > maxRequestedPauseMs) return outcome;
    return (await this.postponeRefused(request, startedAt, requestedPauseMs)) ?? outcome;
  }

  /** Returns the postponement of a refused message, or undefined if the refusal counts as an attempt. */
  private async postponeRefused(
    request: EndpointAttempt,
    startedAt: number,
    requestedPauseMs: number,
  ): Promise<Outcome | undefined> {
    const { id, health } = request.endpoint;
    const key = paceKeys.lane(id);
    const refused = this.learner.refused(key, [request.type], startedAt, requestedPauseMs);
    this.refusedVersions.set(id, health.version);
    const refusals = await this.countEarlierRefusals(request).catch(() => undefined);
    if (refusals === undefined || refusals >= maxSharedRefusals + waitsAloneMs.length) return undefined;
    if (!(await this.learner.slowDown(key, refused))) return undefined;

    const waitAloneMs = waitsAloneMs[refusals - maxSharedRefusals];
    if (waitAloneMs !== undefined) {
      // The jitter keeps messages that were refused together from returning together.
      const jitteredMs = Math.ceil(waitAloneMs * (0.5 + Math.random()));
      return postponed(Math.max(jitteredMs, requestedPauseMs), { onlyThis: true });
    }
    const pausedAloneForMs = this.learner.pausedAloneForMs(key, [request.type]);
    if (pausedAloneForMs > 0) return this.giveWay(request, Math.max(pausedAloneForMs, requestedPauseMs));
    const pace = refused.concernsRate ? await this.learner.pace(key, [request.type]) : undefined;
    if (pace && !(await this.mustGiveWay(request, pace))) return holdLane(pace, requestedPauseMs);
    // A refusal that asks for no pause needn't stop the other messages, unless it has hit a bystander in a drain.
    const onlyThis = requestedPauseMs === 0 && (refused.concernsRate || !mustHoldLane(request, minPauseMs));
    return postponed(Math.max(minPauseMs, requestedPauseMs), { onlyThis });
  }

  /** Postpones a message for the pause of its type. */
  private giveWay(request: EndpointAttempt, pausedForMs: number): Outcome {
    if (mustHoldLane(request, pausedForMs)) return postponed(Math.ceil(pausedForMs));
    return this.givingWay.postpone(request.delivery, pausedForMs);
  }

  /** Whether a message must let other types pass: the rate doesn't concern them, and they wait or are expected. */
  private async mustGiveWay(request: EndpointAttempt, { only: limited, pausedForMs }: RequestPace): Promise<boolean> {
    if (!limited || mustHoldLane(request, pausedForMs)) return false;
    if ((limited.msSinceBystander ?? Infinity) < bystandersExpectedForMs) return true;
    const types = await this.waitingTypes.of(request.delivery);
    return types.some((type) => !limited.names.includes(type));
  }

  /** Returns how often the endpoint has throttled this message, or undefined if it has accepted nothing lately. */
  private async countEarlierRefusals(request: EndpointAttempt): Promise<number | undefined> {
    const { id, health } = request.endpoint;
    const key = paceKeys.lane(id);
    const acceptsLately = ({ ms_since_accepted: storedMs }: RefusalHistory): boolean =>
      Math.min(storedMs ?? Infinity, this.learner.msSinceAccepted(key) ?? Infinity) <= maxThrottledSilenceMs;
    const history = await this.historyLoader.load(request);
    if (acceptsLately(history)) return history.refusals;

    if (health.failingSince !== null && !this.learner.isAwaitingAnswer(key)) return undefined;
    await sleep(Math.min(firstAcceptanceWaitMs, request.attempt.remaining() / 4));
    return acceptsLately(await this.historyLoader.load(request)) ? history.refusals : undefined;
  }

  private readHistories(refused: readonly EndpointAttempt[]): Promise<RefusalHistory[]> {
    return this.seam.queryForSend('webhooks_refusals', refusalHistorySql, {
      endpoints: refused.map(({ endpoint }) => endpoint.id),
      messages: refused.map(({ delivery }) => delivery.payload.message),
      since: refused.map(({ delivery }) => (delivery.retriedAt ?? delivery.createdAt).toISOString()),
    });
  }
}

/** Whether an attempt follows and teaches a learned rate. Those of the testing kit don't. */
const learnsRate = ({ endpoint, isAutomatic, attempt }: EndpointAttempt): boolean =>
  endpoint.per_second === null && isAutomatic && isByWorker(attempt);

/** Postpones a message with its whole lane, for a learned pause or for the one that the endpoint has asked for. */
function holdLane({ pausedForMs, only }: RequestPace, requestedPauseMs: number): Outcome {
  const learnedPauseMs = only ? Math.min(pausedForMs, maxHoldMs) : pausedForMs;
  return postponed(Math.ceil(Math.max(minPauseMs, requestedPauseMs, learnedPauseMs)));
}

/** Whether a pause must hold all types. A drain waits for a briefly held lane, but not for a postponed message. */
const mustHoldLane = ({ attempt }: EndpointAttempt, pausedForMs: number): boolean =>
  slotOf(attempt)?.isInDrain === true && pausedForMs <= maxBriefHoldMs;
