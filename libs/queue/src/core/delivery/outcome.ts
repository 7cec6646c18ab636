import { type Duration, milliseconds } from '../../../../options/src';
import { causesOf, classNameOf, isError, propertyOf } from '../thrown/thrown';

/**
 * The format of errors in `last_error` and in the attempts: a status code (`503`) or the name of an error (`timeout`,
 * `ECONNRESET`, `TypeError`), at most 64 characters. The tables check the same pattern, so that text from a receiver,
 * which can contain an address or a secret, is never stored.
 *
 * @internal
 */
export const kindPattern = /^[A-Za-z0-9][A-Za-z0-9_.:-]{0,63}$/;

/**
 * The error kind that is stored instead of one that doesn't match {@link kindPattern}.
 *
 * @internal
 */
export const unnamedKind = 'unnamed_error';

/** The error kind of an attempt that was aborted because its application shut down. */
export const shutdownKind = 'shutdown';
/** The error kind of an attempt that ran out of time. */
export const timeoutKind = 'timeout';
/** The error kind of an attempt during which the delivery was cancelled or claimed by another worker. */
export const claimLostKind = 'claim_lost';
/** The error kind for a handler that committed its transaction itself. Another attempt would repeat what it wrote. */
export const committedEarlyKind = 'committed_early';
/**
 * The error kind of an attempt that has reached its main recipient, and has only optional copies left to send. The
 * delivery succeeds when it runs out of time or attempts.
 */
export const copyDeferredKind = 'copy_deferred';

/** The stored error of a delivery that has reached its main recipient, but that a further one will never get. */
export const copyLostReason = 'copy_lost';

/** Whether the stored error of a delivery that has succeeded says that it was skipped. */
export const isSkipReason = (error: string | null | undefined): boolean => Boolean(error) && error !== copyLostReason;

/** What a receiver has said about a delivery that it accepted. It becomes part of the event for the reactions. */
export type Receipt = Readonly<Record<string, string | number | null>>;

/** Returns the error kind if it can be stored, otherwise {@link unnamedKind}. */
export function writableKind(kind: unknown): string {
  return typeof kind === 'string' && kindPattern.test(kind) ? kind : unnamedKind;
}

/**
 * Matches the error codes of Node, OpenSSL, HTTP clients and nodemailer, such as `ECONNREFUSED`, `CERT_HAS_EXPIRED` and
 * `UND_ERR_SOCKET`. Other codes aren't stored, since an SDK may have copied them from a response.
 */
const connectionCodePattern = /^(E[A-Z]{2,15}|EAI_[A-Z]+|(UND_)?ERR_[A-Z0-9_]+|[A-Z_]*CERT[A-Z_]*|UNABLE_TO_[A-Z_]+)$/;

/**
 * Returns the error kind to store for a thrown value: the code of a connection error, otherwise the name of the class.
 * It is never the message, which can contain anything. When `fetch` fails, the code is that of the cause.
 */
export function kindOfThrown(thrown: unknown): string {
  if (!isError(thrown)) return writableKind(typeof thrown);
  const code = causesOf(thrown)
    .map((error) => propertyOf(error, 'code'))
    .find((candidate) => typeof candidate === 'string' && connectionCodePattern.test(candidate));
  return writableKind(code ?? classNameOf(thrown));
}

/**
 * How long the receiver asked to wait: a number of milliseconds, a duration such as `'10m'`, or the `Retry-After`
 * header as received (RFC 9110, section 10.2.3: seconds, or a date in one of three formats). Several header lines,
 * which undici returns as an array, are ignored, and so are unparsable, negative and past values.
 */
export type RetryAfter = number | string | readonly string[];

/**
 * The result that a channel reports for an attempt. Create it with {@link succeeded}, {@link retry}, {@link failed},
 * {@link skipped}, {@link cancelled} or {@link postponed}.
 */
export type Outcome =
  | { readonly type: 'succeeded' }
  | { readonly type: 'retry'; readonly kind: string; readonly retryAfter?: RetryAfter }
  | { readonly type: 'failed'; readonly kind: string }
  | { readonly type: 'cancelled'; readonly kind: string }
  | { readonly type: 'skipped'; readonly reason: string }
  | { readonly type: 'postponed'; readonly delay: number; readonly keepPlace?: true; readonly onlyThis?: true };

/** The receiver accepted the delivery. */
export const succeeded = (): Outcome => ({ type: 'succeeded' });

/**
 * The attempt failed, but a later one may succeed.
 *
 * @param kind a status code or the name of an error, for example `503` or `ECONNRESET`, never text from the receiver. A
 *   kind that doesn't match `[A-Za-z0-9][A-Za-z0-9_.:-]{0,63}` is stored as `unnamed_error`.
 */
export function retry(kind: string | number, options: { retryAfter?: RetryAfter | null } = {}): Outcome {
  const named = { type: 'retry', kind: writableKind(String(kind)) } as const;
  const retryAfter = options.retryAfter ?? undefined;
  return retryAfter === undefined ? named : { ...named, retryAfter };
}

/**
 * The delivery can't succeed and is not retried automatically. An operator can retry it.
 *
 * @param kind as for {@link retry}
 */
export const failed = (kind: string | number): Outcome => ({ type: 'failed', kind: writableKind(String(kind)) });

/**
 * Cancels the delivery, for example because no mail server is configured. An operator can retry it, unless it has an
 * ordering key or the channel sets `revivesCancelled: false`.
 *
 * @param kind as for {@link retry}
 */
export const cancelled = (kind: string | number): Outcome => ({
  type: 'cancelled',
  kind: writableKind(String(kind)),
});

/**
 * There is nothing to send any more, for example because an address was removed or a link was used. The delivery counts
 * as succeeded.
 *
 * @param reason a short name such as `address_removed`, in the same format as a kind
 */
export const skipped = (reason: string): Outcome => ({ type: 'skipped', reason: writableKind(reason) });

/**
 * Nothing was sent, because it is too early, for example because the receiver's rate limit is used up. The delivery is
 * due again after the delay, and so is everything else in its lane. It doesn't count as an attempt.
 *
 * @param delay in ms, or a string such as `'2s'`
 * @param options.keepPlace sends it before the others of its lane again, instead of after them. Only for delays of up
 *   to five seconds
 * @param options.onlyThis lets the others of its lane or handler go on. It waits at least a second, and expires at its
 *   `maxAge`
 * @throws TypeError if both options are set
 */
export function postponed(delay: Duration, options: { keepPlace?: boolean; onlyThis?: boolean } = {}): Outcome {
  const later = { type: 'postponed', delay: milliseconds(delay) ?? NaN } as const;
  if (options.onlyThis && options.keepPlace) {
    throw new TypeError(
      'postponed: onlyThis cannot be combined with keepPlace, because one lets the other deliveries pass, and the other makes them wait. Remove one.',
    );
  }
  if (options.onlyThis) return { ...later, onlyThis: true };
  return options.keepPlace ? { ...later, keepPlace: true } : later;
}

/**
 * The shortest delay of a delivery that is postponed with `onlyThis`. No hold slows it down, so a shorter delay would
 * keep workers busy.
 */
const minOnlyThisDelayMs = 1_000;

/** The names of the fields of one type of outcome, besides `type`. */
type OutcomeFields<Type> = Exclude<keyof Extract<Outcome, { readonly type: Type }>, 'type'>;
/** An outcome as a channel returned it, before its fields are checked. */
type UncheckedOutcome = Partial<Record<string, never>>;

/** The fields of each type of outcome, the required one first, and a function that checks their values. */
const outcomeShapes: {
  readonly [Type in Outcome['type']]: {
    readonly fields: Record<OutcomeFields<Type>, true>;
    readonly read: (outcome: UncheckedOutcome) => Outcome;
  };
} = {
  succeeded: { fields: {}, read: succeeded },
  retry: {
    fields: { kind: true, retryAfter: true },
    read: ({ kind, retryAfter }) => retry(kind ?? '', { retryAfter: readRetryAfter(retryAfter) }),
  },
  failed: { fields: { kind: true }, read: ({ kind }) => failed(kind ?? '') },
  cancelled: { fields: { kind: true }, read: ({ kind }) => cancelled(kind ?? '') },
  skipped: { fields: { reason: true }, read: ({ reason }) => skipped(reason ?? '') },
  postponed: {
    fields: { delay: true, keepPlace: true, onlyThis: true },
    read: ({ delay, keepPlace, onlyThis }) => {
      if (!((delay ?? -1) >= 0)) return invalidOutcome();
      if (onlyThis === true) return { type: 'postponed', delay: Math.max(minOnlyThisDelayMs, Number(delay)), onlyThis };
      return { type: 'postponed', delay: Number(delay), ...(keepPlace === true && { keepPlace }) };
    },
  },
};

/** The outcome that replaces an invalid return value of a channel: a retry with the error `invalid_outcome`. */
const invalidOutcome = (): Outcome => retry('invalid_outcome');

/** Returns the fields and the check for the value's `type`, or undefined if that is no type of outcome. */
function findOutcomeShape(value: unknown): (typeof outcomeShapes)[Outcome['type']] | undefined {
  const type = (value as Partial<Outcome> | null | undefined)?.type;
  return typeof type === 'string' && Object.hasOwn(outcomeShapes, type) ? outcomeShapes[type] : undefined;
}

/** Checks the `retryAfter` of an outcome, and returns undefined if it can't be used. */
function readRetryAfter(value: unknown): RetryAfter | undefined {
  if (typeof value === 'number' || typeof value === 'string') return value;
  // With several header lines, it is unclear which one applies.
  return Array.isArray(value) && value.length === 1 ? String(value[0]) : undefined;
}

/**
 * Converts what a channel returned into an outcome that can be stored. The channel may be plain JavaScript, or create
 * its outcome by hand.
 */
export const readOutcome = (value: unknown): Outcome =>
  findOutcomeShape(value)?.read(value as UncheckedOutcome) ?? invalidOutcome();

/**
 * Whether a value has exactly the shape of an outcome. The check is strict, because methods may return anything, such
 * as a saved entity with a column `type`.
 */
export function isOutcome(value: unknown): value is Outcome {
  const shape = findOutcomeShape(value);
  if (!shape) return false;
  const fields = Object.keys(shape.fields);
  const hasRequired = fields.slice(0, 1).every((field) => field in (value as object));
  return hasRequired && Object.keys(value as object).every((key) => key === 'type' || fields.includes(key));
}
