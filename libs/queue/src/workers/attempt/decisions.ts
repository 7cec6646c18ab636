import { untilExpiryMs } from '../../channels/registry/tuning';
import { type Claim, databaseNow, isOrdered, type SendOutcome } from '../../core/delivery/row';
import type { Thrown } from '../../core/thrown/describe-thrown';
import type { Call } from '../send/call';
import { decideSettlement, minRetryDelayMs, type Settlement, successWithLostCopy } from '../settle/decide-settlement';
import { sharesRetries } from './batches';
import type { CallOutcomes } from './call-result';
import type { Postponement } from './claim-returns';

/** One delivery of a call, with its outcome and the next state that follows from it. */
export interface Decision {
  readonly claim: Claim;
  readonly outcome: SendOutcome;
  readonly thrown: Thrown | undefined;
  readonly settlement: Settlement;
  /** The shortest delay to which a catch-up may cut the retry. Undefined if the retry keeps its time. */
  readonly minDelayMs: number | undefined;
}

/**
 * Decides the next state of each delivery of a call. A postponed delivery gets none, because its claim is returned.
 *
 * @param isCatchingUp whether the channel is catching up after an outage
 */
export function decideAll(
  call: Call,
  result: CallOutcomes,
  isCatchingUp: boolean,
): { decisions: Decision[]; postponements: Postponement[] } {
  const postponements: Postponement[] = [];
  const decisions: Decision[] = [];
  // Retries that can share calls get the same jitter, so that they fall due together.
  let jitter: number | undefined;
  for (const [index, claim] of call.claims.entries()) {
    const outcome = result.outcomes[index]!;
    if (outcome.type === 'postponed') postponements.push({ claim, outcome });
    else {
      if (jitter === undefined || !sharesRetries(call)) jitter = Math.random();
      decisions.push(decide(call, result, { claim, index, jitter, isCatchingUp }));
    }
  }
  return { decisions, postponements };
}

/** Decides for the first delivery of a call whose attempt doesn't count. Only the hold that it asks for is applied. */
export const decideUncounted = (call: Call, result: CallOutcomes): Decision =>
  decide(call, result, { claim: call.first, index: 0, jitter: Math.random(), isCatchingUp: false });

/** The delivery that {@link decide} is about, and what its backoff depends on. */
interface DecisionInput {
  readonly claim: Claim;
  /** The claim's place in the call. */
  readonly index: number;
  /** At least 0 and below 1. */
  readonly jitter: number;
  /** Whether the channel is catching up after an outage. */
  readonly isCatchingUp: boolean;
}

/** Decides the next state of one delivery of a call, by calling {@link decideSettlement} with the current times. */
function decide(call: Call, result: CallOutcomes, { claim, index, jitter, isCatchingUp }: DecisionInput): Decision {
  const { outcomes, listedErrors, returning } = result;
  const outcome = outcomes[index]!;
  // A channel that has not returned may still be sending until the lease expires. After a shutdown, only its key waits
  // for that.
  const busyFor = returning && (isOrdered(claim) || outcome.type !== 'interrupted') ? call.lease.left() : 0;
  const now = databaseNow(claim);
  const { deadline } = claim.delivery;
  const ages = {
    now,
    busyFor,
    sinceAccepted: now - claim.waitingSince,
    untilDeadline: deadline ? deadline.getTime() - now : undefined,
    untilExpiry: untilExpiryMs(call.channel, claim),
    untilPlanned: claim.plannedAt === null ? undefined : claim.plannedAt - now,
    untilBackoffEnd: (claim.backoffDueAt ?? 0) - now,
    isCatchingUp,
    earlyAttempts: claim.earlyAttempts,
  };
  const settlement =
    outcome.type === 'succeeded' && call.hasLostCopy
      ? successWithLostCopy
      : decideSettlement(outcome, claim.attemptSinceRetry, ages, call.channel, jitter);
  const minDelayMs = settlement.status === 'pending' ? minRetryDelayMs(outcome, ages, call.channel) : undefined;
  return { claim, outcome, thrown: listedErrors?.get(index) ?? call.thrown, settlement, minDelayMs };
}
