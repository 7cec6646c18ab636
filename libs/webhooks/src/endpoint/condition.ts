import { readFailure } from '../../../operations/src';
import { isAccepted } from '../message/attempt-reason';
import type { WebhookAttempt } from '../message/message-views';

/**
 * The first of these that applies:
 *
 * - `disabled`
 * - `failing`: its requests fail, and not only those of rejected types
 * - `rejecting`: it accepts some event types, but not those in `rejected`
 * - `blocked`: messages have waited for over a minute behind one with the same subject, which it did not accept
 * - `behind`: another message has waited for its first attempt for over a minute
 * - `working`: it accepted the last request
 * - `unconfirmed`: it has accepted nothing yet, or nothing since it was repaired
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
  /** Messages that got this status since it last accepted the type, among the newest 1,000 attempts. */
  readonly messages: number;
  readonly since: Date;
}

/** How an endpoint is doing now. */
export interface EndpointCondition {
  readonly label: EndpointLabel;
  /** When it was disabled, began to fail or to reject, or since when the oldest message waits. */
  readonly since: Date | undefined;
  /** The newest failed request. `undefined` while it is `working` or `behind`. */
  readonly lastFailure: WebhookAttempt | undefined;
  /** Those with the most messages first. */
  readonly rejected: readonly RejectedType[];
  /** Messages that wait for an attempt, or are being sent. `recover` sends these and the failed ones. */
  readonly waiting: number;
  /** Of these, those behind a message with the same subject that was not accepted. */
  readonly blocked?: number;
  /** Why it is `behind`: its answers are slow, it has a rate limit, or the `sender` doesn't keep up. */
  readonly delayedBy?: 'answers' | 'rate_limit' | 'sender' | undefined;
  /** Messages without further attempts, including those that were due while the endpoint was disabled. */
  readonly failed: number;
  /** Whether `waiting` or `failed` is more than the 10,000 that are counted. */
  readonly capped: boolean;
}

/** A request. `status` is null without a response, and `at` is in ms since 1970. */
export type Request = readonly [type: string, message: string, status: number | null, at: number];

export interface Evidence extends Pick<EndpointCondition, 'lastFailure' | 'waiting' | 'failed' | 'capped'> {
  readonly disabledAt: Date | null;
  readonly failingSince: Date | null;
  readonly behindSince: Date | null;
  readonly blocked: number;
  readonly blockedSince: Date | null;
  /** The mean duration of the attempts in the last five minutes, in ms. Null if there were none. */
  readonly recentMs: number | null;
  readonly hasRateLimit: boolean;
  readonly hasAttempts: boolean;
  /** Whether no failed request began after the last accepted one had ended. */
  readonly hasAcceptedLast: boolean;
  /** Oldest first, without failures that a person caused. May be left empty if all of them failed, or none. */
  readonly requests: readonly Request[];
}

export function conditionOf(evidence: Evidence): EndpointCondition {
  const { waiting, blocked, failed, capped } = evidence;
  const rejected = rejectedTypes(evidence.requests);
  const [label, since] = labelOf(evidence, rejected);
  const lastFailure = label === 'working' || label === 'behind' ? undefined : evidence.lastFailure;
  const delay = label === 'behind' && { delayedBy: delayOf(evidence) };
  return { label, since, lastFailure, rejected, waiting, blocked, ...delay, failed, capped };
}

/** From this duration on, in ms, an endpoint counts as slow. */
const slow = 1_000;

function delayOf({ recentMs, hasRateLimit }: Evidence): EndpointCondition['delayedBy'] {
  if (recentMs === null) return 'sender';
  if (recentMs >= slow) return 'answers';
  return hasRateLimit ? 'rate_limit' : 'sender';
}

function labelOf(evidence: Evidence, rejected: readonly RejectedType[]): [EndpointLabel, Date?] {
  const { disabledAt, failingSince, behindSince, requests } = evidence;
  if (disabledAt) return ['disabled', disabledAt];
  const onlyRejects =
    rejected.length > 0 &&
    afterLastAccepted(requests).every(([type, , status]) =>
      rejected.some((each) => each.type === type && each.status === status),
    );
  if (failingSince && !onlyRejects) return ['failing', failingSince];
  if (rejected.length > 0) return ['rejecting', new Date(Math.min(...rejected.map(({ since }) => since.getTime())))];
  if (evidence.blockedSince) return ['blocked', evidence.blockedSince];
  if (behindSince) return ['behind', behindSince];
  if (evidence.hasAcceptedLast) return ['working'];
  return [evidence.hasAttempts || evidence.waiting + evidence.failed > 0 ? 'unconfirmed' : 'nothing_sent'];
}

const afterLastAccepted = (requests: readonly Request[]): readonly Request[] =>
  requests.slice(requests.findLastIndex(([, , status]) => isAccepted(status)) + 1);

function rejectedTypes(requests: readonly Request[]): RejectedType[] {
  const byType = new Map<string, Request[]>();
  for (const request of requests) {
    if (!byType.get(request[0])?.push(request)) byType.set(request[0], [request]);
  }
  if (![...byType.values()].some((ofType) => isAccepted(ofType.at(-1)![2]))) return [];
  const acceptedAt = requests.filter(([, , status]) => isAccepted(status)).map(([, , , at]) => at);
  return [...byType]
    .flatMap(([type, ofType]): RejectedType[] => {
      const failures = afterLastAccepted(ofType);
      const status = failures.at(-1)?.[2] ?? null;
      if (status === null) return [];
      const same = failures.filter((each) => each[2] === status);
      const [first, last] = [same[0]![3], same.at(-1)![3]];
      const messages = new Set(same.map(([, message]) => message)).size;
      // One bad message says nothing about a type that was accepted before.
      if (messages === 1 && failures.length < ofType.length) return [];
      const isNoOutage = readFailure(status).fault === 'message' || acceptedAt.some((at) => at > first && at < last);
      return isNoOutage ? [{ type, status, messages, since: new Date(first) }] : [];
    })
    .toSorted((a, b) => b.messages - a.messages);
}
