// Calls the application's `send`, and turns what it returns or throws into outcomes. `send.ts` limits the wait for it.
import { kindOfThrown, readOutcome, retry, shutdownKind, timeoutKind } from '../../core/delivery/outcome';
import type { SendOutcome } from '../../core/delivery/row';
import { inOwnContext } from '../../core/process/own-context';
import { classNameOf } from '../../core/thrown/thrown';
import { inAttemptSpan } from '../../core/process/tracing';
import { AttemptInFlight } from './attempt-in-flight';
import type { Call } from './call';
import { describeThrown } from '../../core/thrown/describe-thrown';
import { detailsOf, type OutcomeDetails } from './outcome-details';
import { endOfAttempt, noteThrown } from './running-attempt';
import { warnOfThrownOutcome } from './thrown-outcome';

/** Result of a call to a channel's `send`. */
export interface Sent extends Omit<OutcomeDetails, 'listed'> {
  /** The outcome of the call as a whole. It is a success if a handler has listed the outcomes of its batch. */
  readonly outcome: SendOutcome;
  /** The outcome of each delivery, in the order of the call. */
  readonly outcomes: readonly SendOutcome[];
  /** Set if the channel did not return in time and may still be sending. Resolves when it returns. */
  readonly returning?: Promise<void> | undefined;
}

/** The outcome of an attempt that was aborted for this reason: interrupted by a shutdown, and otherwise a retry. */
export const abortedOutcome = (kind: string): SendOutcome =>
  kind === shutdownKind ? { type: 'interrupted', kind } : retry(kind);

/** Returns the result of a call whose deliveries all have this outcome. */
export const sameForAll = ({ claims }: Call, outcome: SendOutcome): Sent => ({
  outcome,
  outcomes: claims.map(() => outcome),
});

/** Calls the channel in a tracing span, outside the async context of the code that woke the worker. */
export async function callChannel(call: Call, attempt: AttemptInFlight, errorDetails: boolean): Promise<Sent> {
  let sending!: Promise<Sent>;
  const outcomeForSpan = (): Promise<SendOutcome> => {
    sending = awaitResult(call, attempt);
    return sending.then(({ outcome }) => outcome);
  };
  await inOwnContext(() =>
    inAttemptSpan(call.first, outcomeForSpan, {
      givenUp: () => endOfAttempt(attempt).then(() => abortedOutcome(attempt.abortedFor ?? timeoutKind)),
      thrown: () => describeThrown(call.thrown, errorDetails),
    }),
  );
  return sending;
}

/** Awaits `channel.send`, and turns what it returns or throws into an outcome for each delivery. */
async function awaitResult(call: Call, attempt: AttemptInFlight): Promise<Sent> {
  const { instance } = call.channel;
  try {
    const returned = await instance.send(call.first.delivery, attempt);
    const { listed, listedErrors, isStored, hasLostClaim, hasWaitTimedOut } = detailsOf(returned);
    const outcome = checkOutcome(returned, attempt);
    const outcomes = listed?.map((item) => checkOutcome(item, attempt)) ?? sameForAll(call, outcome).outcomes;
    return { outcome, outcomes, listedErrors, isStored, hasLostClaim, hasWaitTimedOut };
  } catch (error) {
    // Handlers log their own errors.
    if (!call.thrown) warnOfThrownOutcome(instance, error);
    noteThrown(attempt, error, `${classNameOf(instance)}.send`);
    // After an abort, report its reason instead of the error that the channel threw.
    const kind = attempt.abortedFor;
    return sameForAll(call, kind === undefined ? retry(kindOfThrown(error)) : abortedOutcome(kind));
  }
}

/** Validates an outcome that the application's code has returned. */
function checkOutcome(returned: unknown, attempt: AttemptInFlight): SendOutcome {
  const outcome = readOutcome(returned);
  // An aborted client may report a retry instead of throwing. The receiver is not at fault, so there is no backoff.
  return outcome.type === 'retry' && attempt.abortedFor === shutdownKind ? abortedOutcome(shutdownKind) : outcome;
}
