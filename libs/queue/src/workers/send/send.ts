import { claimLostKind, shutdownKind, timeoutKind } from '../../core/delivery/outcome';
import { abortGraceMs, AttemptInFlight, writeMarginMs } from './attempt-in-flight';
import type { Call } from './call';
import { abortedOutcome, callChannel, sameForAll, type Sent } from './call-channel';
import type { Shutdown } from './shutdown';

/**
 * Calls `channel.send` with a timeout and a signal. Never rejects: an exception becomes a retry.
 *
 * An abort only sets the signal, so the channel may go on. How long its result is still awaited depends on the cause:
 *
 * - **A shutdown or a lost claim:** for {@link abortGraceMs}.
 * - **The timeout:** until shortly before the lease expires, so that a late result counts. Meanwhile, the channel may
 *   call `prolong`, which renews the lease until its work has ended.
 *
 * @param errorDetails whether the span may have the message of a thrown error
 */
export function send(call: Call, timeoutMs: number, shutdown: Shutdown, errorDetails = false): Promise<Sent> {
  const { lease } = call;
  call.start();
  return new Promise((resolve) => {
    // The next step of waiting for a channel that was aborted.
    let timer: NodeJS.Timeout | undefined;
    // How many calls of `prolongUntil` are waiting for their work.
    let prolongCount = 0;

    const attempt = new AttemptInFlight(call, timeoutMs, abort);
    lease.keep(() => abort(claimLostKind));
    const returning = callAndResolve();
    // This comes last, because it calls `onShutdown` immediately if the grace period is over already.
    shutdown.add(onShutdown);

    // Calls the channel, and resolves with its result unless `giveUp` came first.
    async function callAndResolve(): Promise<void> {
      const sent = await callChannel(call, attempt, errorDetails);
      endAttempt();
      shutdown.delete(onShutdown);
      resolve(sent);
    }

    // From now on, no result of the channel counts.
    function endAttempt(): void {
      attempt.end();
      attempt.onProlong = undefined;
      lease.release();
      clearTimeout(timer);
    }

    // Resolves without the channel's result, although it may still be sending.
    function giveUp(): void {
      endAttempt();
      resolve({ ...sameForAll(call, abortedOutcome(attempt.abortedFor!)), returning });
    }

    // After a timeout, a late result counts for as long as the lease holds.
    function waitForLeaseEnd(): void {
      lease.reportLate();
      timer = setTimeout(giveUp, Math.max(0, lease.left() - writeMarginMs));
    }

    function abort(kind: string): void {
      if (attempt.abortedFor !== undefined) return;
      lease.release();
      timer = setTimeout(kind === timeoutKind ? waitForLeaseEnd : giveUp, abortGraceMs);
      if (kind === timeoutKind) attempt.onProlong = prolongUntil;
      attempt.abort(kind);
    }

    // Keeps an attempt that has timed out in flight until `work` ends; see `prolong`.
    async function prolongUntil(work: Promise<unknown>): Promise<void> {
      clearTimeout(timer);
      prolongCount += 1;
      if (prolongCount === 1) lease.prolong(giveUp);
      await Promise.allSettled([work]);
      prolongCount -= 1;
      if (prolongCount > 0 || attempt.hasEnded) return;
      lease.release();
      timer = setTimeout(waitForLeaseEnd, abortGraceMs);
    }

    function onShutdown(): void {
      if (attempt.abortedFor === undefined) abort(shutdownKind);
      else giveUp();
    }
  });
}
