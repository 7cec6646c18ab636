// This file decides an endpoint's label, as one pure function of its newest attempts and its deliveries. Nothing is
// stored for it. A 500 of one type only counts as a rejection if another type was accepted in between; otherwise it may
// be an outage.
import { readFailure } from '../../../../operations/src';
import { isAccepted } from '../log/attempt-reason';
import type { WebhookAttempt } from '../message/message-views';

/**
 * One word for how an endpoint is doing. The first label that applies is used:
 *
 * - `disabled`
 * - `failing`: its requests fail, and not only those of rejected types
 * - `rejecting`: it accepts some event types, but not those in `rejected`
 * - `blocked`: messages have waited for over a minute behind one with the same subject, which it did not accept
 * - `behind`: another message has waited for its first attempt for over a minute
 * - `working`: it accepted the last request
 * - `unconfirmed`: it has accepted nothing yet, or nothing since it was repaired or since a test or a resend failed
 * - `nothing_sent`: there are no attempts and no messages
 */
export type EndpointLabel =
  | 'disabled'
  | 'failing'
  | 'rejecting'
  | 'blocked'
  | 'behind'
  | 'working'
  | 'unconfirmed'
  | 'nothing_sent';

/** An event type that an endpoint keeps answering with an error, while it accepts others. */
export interface RejectedType {
  readonly type: string;
  readonly status: number;
  /** How many messages got this status since the type was last accepted, among the newest 1,000 attempts. */
  readonly messages: number;
  readonly since: Date;
}

/** How an endpoint is doing now. */
export interface EndpointCondition {
  readonly label: EndpointLabel;
  /** When the endpoint was disabled or began to fail or reject, or since when its oldest message has waited. */
  readonly since: Date | undefined;
  /**
   * The newest failed request. `undefined` while it is `working` or `behind`, and while it is `blocked` if the message
   * of that request has had a later attempt.
   */
  readonly lastFailure: WebhookAttempt | undefined;
  /** The rejected event types, sorted by their number of messages, highest first. */
  readonly rejected: readonly RejectedType[];
  /**
   * Messages that wait for an attempt, or are being sent. All counts leave out the messages that the endpoint has
   * accepted before, and the types that it no longer subscribes to.
   */
  readonly waiting: number;
  /** How many of the `waiting` messages are behind an unaccepted message with the same subject. */
  readonly blocked?: number;
  /**
   * Why it is `behind`: its answers are slow, it has a rate limit or asks to slow down, or the `sender` doesn't keep
   * up.
   */
  readonly delayedBy?: 'answers' | 'rate_limit' | 'sender' | undefined;
  /**
   * Set if the endpoint has no `perSecond`, and has asked to slow down in the last five minutes while it accepted other
   * messages.
   */
  readonly throttling?: boolean;
  /** Messages without further attempts, including those that were due while the endpoint was disabled. */
  readonly failed: number;
  /**
   * The messages that the portal lists as missed: the `failed` ones, and those that wait for a retry, behind a message
   * that wasn't accepted, or at an endpoint that is failing. The other `waiting` ones are on their way.
   */
  readonly missed: number;
  /** Whether `waiting` or `failed` is more than the 10,000 that are counted. */
  readonly capped: boolean;
}

/**
 * A past request to an endpoint. `status` is null without a response, and `at` is in ms since 1970. `isThrottled` marks
 * a 429 that counted as no failure.
 */
export type PastRequest = readonly [
  type: string,
  message: string,
  status: number | null,
  at: number,
  isThrottled?: boolean,
];

/** The facts about an endpoint's attempts and deliveries from which its condition is derived. */
export interface ConditionFacts extends Pick<
  EndpointCondition,
  'lastFailure' | 'waiting' | 'failed' | 'missed' | 'capped'
> {
  readonly disabledAt: Date | null;
  readonly failingSince: Date | null;
  readonly behindSince: Date | null;
  readonly blocked: number;
  readonly blockedSince: Date | null;
  /** The mean duration of the attempts in the last five minutes, in ms. Null if there were none. */
  readonly recentMs: number | null;
  readonly hasRateLimit: boolean;
  /** Whether it has asked to slow down in the last five minutes. */
  readonly isThrottling?: boolean;
  readonly hasAttempts: boolean;
  /** Whether the message of `lastFailure` has had a later attempt, so that this failure explains no block. */
  readonly isFailureOutdated: boolean;
  /** Whether no failed request began after the last accepted one had ended. */
  readonly hasAcceptedLast: boolean;
  /**
   * The recent requests, oldest first, without failures that a person caused. The list may be left empty if all of them
   * failed, or none did.
   */
  readonly requests: readonly PastRequest[];
}

/** Derives an endpoint's label, and the details that explain it, from its recent attempts and its deliveries. */
export function deriveCondition(facts: ConditionFacts): EndpointCondition {
  const { waiting, blocked, failed, missed, capped } = facts;
  const requests = facts.requests.filter(([, , , , isThrottled]) => !isThrottled);
  const withErrors = findRejectedTypes(requests);
  const limited = findLimitedTypes(facts.requests).filter(
    ({ type }) => !withErrors.some((other) => other.type === type),
  );
  const rejected = [...withErrors, ...limited].toSorted((a, b) => b.messages - a.messages);
  const { label, since } = chooseLabel({ ...facts, requests }, rejected);
  const isFailureOver = label === 'working' || label === 'behind' || (label === 'blocked' && facts.isFailureOutdated);
  const lastFailure = isFailureOver ? undefined : facts.lastFailure;
  const delay = label === 'behind' && { delayedBy: explainDelay(facts) };
  const throttling = facts.isThrottling && { throttling: true };
  return { label, since, lastFailure, rejected, waiting, blocked, ...delay, ...throttling, failed, missed, capped };
}

/** An endpoint counts as slow if its recent attempts took at least this long on average. */
const slowResponseMs = 1_000;

/** Returns the likely reason why an endpoint is `behind`. */
function explainDelay({ recentMs, hasRateLimit, isThrottling }: ConditionFacts): EndpointCondition['delayedBy'] {
  if (isThrottling) return 'rate_limit';
  if (recentMs === null) return 'sender';
  if (recentMs >= slowResponseMs) return 'answers';
  return hasRateLimit ? 'rate_limit' : 'sender';
}

/** Chooses the label for an endpoint's health, such as `disabled` or `failing`, and since when it applies. */
function chooseLabel(facts: ConditionFacts, rejected: readonly RejectedType[]): { label: EndpointLabel; since?: Date } {
  const { disabledAt, failingSince, blockedSince, behindSince, requests } = facts;
  if (disabledAt) return { label: 'disabled', since: disabledAt };
  const onlyRejects =
    rejected.length > 0 &&
    failuresSinceLastAccepted(requests).every(([type, , status]) =>
      rejected.some((rejection) => rejection.type === type && rejection.status === status),
    );
  if (failingSince && !onlyRejects) return { label: 'failing', since: failingSince };
  if (rejected.length > 0) {
    const firstRejectedAt = Math.min(...rejected.map(({ since }) => since.getTime()));
    return { label: 'rejecting', since: new Date(firstRejectedAt) };
  }
  if (blockedSince) return { label: 'blocked', since: blockedSince };
  if (behindSince) return { label: 'behind', since: behindSince };
  if (facts.hasAcceptedLast) return { label: 'working' };
  const hasActivity = facts.hasAttempts || facts.waiting + facts.failed > 0;
  return { label: hasActivity ? 'unconfirmed' : 'nothing_sent' };
}

/** Returns the failed requests that follow the last accepted one, or all requests if none was accepted. */
const failuresSinceLastAccepted = (requests: readonly PastRequest[]): readonly PastRequest[] =>
  requests.slice(requests.findLastIndex(([, , status]) => isAccepted(status)) + 1);

/** Finds the event types that an endpoint keeps rejecting while it accepts at least one other type. */
function findRejectedTypes(requests: readonly PastRequest[]): RejectedType[] {
  const byType = groupByType(requests);
  const acceptsAnyType = byType.some((list) => failuresSinceLastAccepted(list).length === 0);
  if (!acceptsAnyType) return [];
  const acceptedTimes = requests.filter(([, , status]) => isAccepted(status)).map(([, , , at]) => at);
  return byType.flatMap((typeRequests) => findRejection(typeRequests, acceptedTimes) ?? []);
}

/** Returns a list of requests for each event type. */
function groupByType(requests: readonly PastRequest[]): PastRequest[][] {
  const requestsByType = new Map<string, PastRequest[]>();
  for (const request of requests) {
    const [type] = request;
    const typeRequests = requestsByType.get(type) ?? [];
    typeRequests.push(request);
    requestsByType.set(type, typeRequests);
  }
  return [...requestsByType.values()];
}

/** How many 429 responses in a row can show that they concern one event type. */
const minRefusalsOfType = 3;

/**
 * Finds the event types that an endpoint keeps answering with 429 while it accepts others. A limit of the whole
 * endpoint hits all types, so only the refusals count that follow the last one of a type which was accepted
 * afterwards.
 */
function findLimitedTypes(requests: readonly PastRequest[]): RejectedType[] {
  const unaccepted = groupByType(requests).map(failuresSinceLastAccepted);
  const lasting = new Set(unaccepted.flat());
  const isRefusal = ([, , status]: PastRequest): boolean => status === 429;
  const recent = requests.slice(requests.findLastIndex((request) => isRefusal(request) && !lasting.has(request)) + 1);
  return unaccepted.flatMap((failures) => {
    const refusals = failures.filter(isRefusal);
    const [first] = refusals;
    if (!first || refusals.at(-1) !== failures.at(-1)) return [];
    const [type, , , firstAt] = first;
    const positions = recent.flatMap((request, index) =>
      request[0] === type && lasting.has(request) && isRefusal(request) ? index : [],
    );
    const acceptsOthers = recent.slice(positions[0], positions.at(-1)).some(([, , status]) => isAccepted(status));
    const messages = new Set(refusals.map(([, message]) => message)).size;
    const isOneBadMessage =
      messages === 1 && requests.some(([other, , status]) => other === type && isAccepted(status));
    if (positions.length < minRefusalsOfType || !acceptsOthers || isOneBadMessage) return [];
    return { type, status: 429, messages, since: new Date(firstAt) };
  });
}

/**
 * Decides whether the latest failures of one event type are a rejection of that type, rather than an outage.
 *
 * @param acceptedTimes when the endpoint accepted requests of any type, in ms since 1970
 */
function findRejection(
  typeRequests: readonly PastRequest[],
  acceptedTimes: readonly number[],
): RejectedType | undefined {
  const failures = failuresSinceLastAccepted(typeRequests);
  const lastFailure = failures.at(-1);
  if (!lastFailure) return undefined;
  const [type, , status, lastAt] = lastFailure;
  // A 429 is usually about the rate, whichever type meets it.
  if (status === null || status === 429) return undefined;
  const withSameStatus = failures.filter(([, , otherStatus]) => otherStatus === status);
  const firstAt = Math.min(...withSameStatus.map(([, , , at]) => at));
  const messages = new Set(withSameStatus.map(([, message]) => message)).size;
  // One bad message says nothing about a type that was accepted before.
  if (messages === 1 && failures.length < typeRequests.length) return undefined;
  const isRejection =
    readFailure(status).fault === 'message' || acceptedTimes.some((at) => at > firstAt && at < lastAt);
  return isRejection ? { type, status, messages, since: new Date(firstAt) } : undefined;
}
