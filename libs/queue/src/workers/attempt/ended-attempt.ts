import { inspect } from 'node:util';
import { durationText } from '../../core/delivery/in-words';
import type { CountedOutcome } from './attempt-tally';

/**
 * An ended attempt, for logs and the diagnostics channel. It contains ids, numbers and error kinds, but no payload,
 * recipient or address.
 *
 * It is a class so that Nest's own logger prints it as one line through `inspect.custom`, while structured loggers see
 * the fields.
 */
export class EndedAttempt {
  /** The attempt as a sentence, in the field that pino takes for the message. */
  readonly msg: string;

  constructor(
    readonly deliveryId: string,
    readonly eventId: string,
    readonly channel: string,
    /** The number of the attempt, from 1. */
    readonly attempt: number,
    readonly outcome: CountedOutcome,
    /** The error, or why the delivery was skipped: a status code or the name of an error kind. */
    readonly kind: string | undefined,
    /** Duration of the send in ms; `undefined` if the delivery was not sent. */
    readonly durationMs: number | undefined,
    /** How long the delivery had been due before the send, in ms. */
    readonly waitedMs: number | undefined,
    /** The name of the handler, if the delivery is for one. */
    readonly handler?: string,
    isCancelled = false,
    retryDelayMs?: number,
  ) {
    const owner = handler === undefined ? `channel "${channel}"` : `handler "${handler}"`;
    const result = (handler === undefined ? outcomeLabels : handlerOutcomeLabels)[outcome];
    const reason = kind === undefined ? '' : ` (${kind})`;
    const times = describeTimes(durationMs, outcome === 'retried' ? retryDelayMs : undefined);
    const hint = outcomeHints[outcome] ?? (isCancelled ? ' The delivery was cancelled.' : '');
    this.msg = `Delivery ${deliveryId} of ${owner}, attempt ${attempt}: ${result}${reason}${times}.${hint}`;
  }

  /** The attempt as a sentence, in the field that winston takes for the message. */
  get message(): string {
    return this.msg;
  }

  toString(): string {
    return this.msg;
  }

  [inspect.custom](): string {
    return this.toString();
  }
}

/** Words how long an attempt took and, if it is retried, when the retry is due. */
function describeTimes(durationMs: number | undefined, retryDelayMs: number | undefined): string {
  const delay = retryDelayMs === undefined ? '' : ` in ${durationText(retryDelayMs)}`;
  if (durationMs === undefined) return `${delay}, not sent`;
  return delay ? `${delay}. The attempt took ${durationMs} ms` : ` after ${durationMs} ms`;
}

/** How the log line of a channel's attempt names each outcome. */
const outcomeLabels: Record<CountedOutcome, string> = {
  succeeded: 'succeeded',
  retried: 'to be retried',
  failed: 'failed',
  lease_lost: 'lost lease',
};

/** How the log line of a handler's attempt names each outcome. */
const handlerOutcomeLabels = { ...outcomeLabels, lease_lost: 'ended' };

/** The explanations that follow the log line of an attempt, by outcome. */
const outcomeHints: Partial<Record<CountedOutcome, string>> = {
  lease_lost: ' The outcome came too late, or the delivery was cancelled; it was dropped.',
};

/** Name of the `node:diagnostics_channel` on which an {@link EndedAttempt} is published for every attempt. */
export const attemptChannel = 'nest-deliveries:attempt';
