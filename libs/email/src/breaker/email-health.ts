import { healthResult } from '../../../options/src';
import { singleFlight } from '../../../utils/src';
import type { TransportProblem, VerifyRelay } from '../smtp/verify-relay';
import type { TransportBreakers } from './transport-breakers';

/** The result of a terminus health indicator. Declared here so that terminus stays optional. */
export type EmailHealth<Key extends string, Status extends string> = Record<
  Key,
  { status: Status } & Readonly<Record<string, unknown>>
>;

/** How long the result of verifying the relay is cached. Health checks run every few seconds, and relays limit logins. */
const verificationCacheMs = 30_000;
/** How long a health check waits for the relay. */
const verificationTimeoutMs = 15_000;

/** The result of verifying the relay, with its time by `performance.now()`. */
interface Verification {
  readonly at: number;
  readonly problem: TransportProblem | undefined;
}

/** Describes a transport's state for the health response: `up`, or what is wrong. */
function describeState(problem: TransportProblem | undefined): string {
  if (!problem || problem.isThrottled) return 'up';
  return problem.refused === 'login' ? `rejects the login (${problem.reason})` : `cannot be used (${problem.reason})`;
}

/**
 * Reports the relay's health to Terminus: `() => email.check()`. Use it for readiness only: a restart doesn't fix an
 * unreachable relay, and messages wait in the queue.
 */
export class EmailHealthIndicator {
  /** Verifies the relay and caches the result. Concurrent health checks share one connection. */
  private readonly verify = singleFlight(async (verifyRelay: VerifyRelay): Promise<Verification> => {
    const problem = await verifyRelay(verificationTimeoutMs);
    this.lastVerification = { at: performance.now(), problem };
    return this.lastVerification;
  });
  private lastVerification: Verification | undefined;

  constructor(
    /** Undefined without the option `url`. */
    private readonly verifyRelay: VerifyRelay | undefined,
    /** The circuit breakers of the transports, which know of refusals. Undefined if there is no transport. */
    private readonly watch?: TransportBreakers,
    /** Whether this process has no transport, and leaves the emails to others. */
    private readonly leavesEmails = (): boolean => false,
  ) {}

  /**
   * Returns `up`, or `degraded` if the relay is unreachable, refuses the login or the account, or no process has one.
   * Never `down`. A transport is judged by its last email, for up to five minutes. If that shows no problem, the check
   * logs in to the relay in `url`, at most every 30 s. With several transports, `transports` has the state of each one
   * that this process has used. Terminus 11 has no `degraded`, so its response says `up`, with the same details.
   */
  check<Key extends string = 'email', Degraded extends 'up' | 'degraded' | 'down' = 'degraded'>(
    key?: Key,
  ): Promise<EmailHealth<Key, 'up' | Degraded>>;
  /** @param options.degradedAs with `'up'`, the status is never `degraded` */
  check<Key extends string = 'email', Degraded extends 'up' | 'degraded' = 'degraded'>(
    key?: Key,
    options?: { readonly degradedAs?: Degraded },
  ): Promise<EmailHealth<Key, 'up' | Degraded>>;
  // The first signature lets TypeScript infer the statuses that the installed Terminus knows.
  async check(
    key = 'email',
    options: { readonly degradedAs?: 'up' | 'degraded' } = {},
  ): Promise<EmailHealth<string, string>> {
    if (this.leavesEmails()) return healthResult(key, { relay: 'none: other processes send the emails', status: 'up' });
    const states = await this.transportStates();
    const problem =
      this.verifyRelay || this.watch
        ? Object.values(states).find((state) => state !== 'up')
        : 'none: every delivery is cancelled';
    const detail = {
      relay: problem ?? 'up',
      ...(this.watch?.hasSingleTransport() === false && { transports: states }),
      status: problem ? (options.degradedAs ?? 'degraded') : 'up',
    };
    return healthResult(key, detail);
  }

  /** Returns the state of each transport by its name. */
  private async transportStates(): Promise<Record<string, string>> {
    const problems = new Map<string, TransportProblem | undefined>();
    for (const [name, { refusal, outage }] of this.watch?.all ?? []) problems.set(name, refusal ?? outage);
    // A login that works doesn't show that a problem of an email is over.
    if (this.verifyRelay && !problems.get('module')) problems.set('module', await this.verifyCached(this.verifyRelay));
    return Object.fromEntries([...problems].map(([name, problem]) => [name, describeState(problem)]));
  }

  private async verifyCached(verifyRelay: VerifyRelay): Promise<TransportProblem | undefined> {
    const last = this.lastVerification;
    const isCached = last !== undefined && performance.now() - last.at < verificationCacheMs;
    return (isCached ? last : await this.verify(verifyRelay)).problem;
  }
}
