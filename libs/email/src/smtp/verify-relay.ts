import { withTimeout } from '../../../utils/src';
import { type Circumstances, judgeRefusal } from '../answers/judge';
import { readSmtpError } from '../answers/read-smtp';
import { resultOf } from '../answers/results';
import { isThrottle } from '../answers/wordings';
import type { TransportResult } from '../transport';
import type { RelayPool } from './relay-pool';

/** Why a transport can't be used: a refusal of the login or the account, or no answer. */
export interface TransportProblem {
  readonly refused?: TransportResult['refused'];
  /** The error code, such as `535` or `ECONNREFUSED`. */
  readonly reason: string;
  /** Set if the relay only asks to slow down. */
  readonly isThrottled?: true;
}

/** Connects to the relay and logs in, without an email. Returns undefined if that works. */
export type VerifyRelay = (timeoutMs: number) => Promise<TransportProblem | undefined>;

/** Returns the function that verifies the relay in the option `url`. */
export const relayVerifier =
  (pool: RelayPool, circumstances: Circumstances): VerifyRelay =>
  async (timeoutMs) => {
    try {
      return (await withTimeout(timeoutMs, pool.verify())) ? undefined : { reason: `no answer within ${timeoutMs} ms` };
    } catch (error) {
      const { refusal } = readSmtpError(error);
      const verdict = judgeRefusal(refusal, circumstances);
      const { outcome, refused } = resultOf(verdict);
      // A login that is deferred without a reason may never succeed.
      const isThrottled = verdict.concerns === 'rate' && refusal.status !== undefined && isThrottle(refusal.text);
      return { refused, reason: 'kind' in outcome ? outcome.kind : outcome.type, ...(isThrottled && { isThrottled }) };
    }
  };
