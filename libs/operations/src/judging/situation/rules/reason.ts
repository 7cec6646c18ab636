import type { SenderTrouble } from '../../../../../monitoring/src';
import type { Mismatch } from '../../../../../queue/src';
import type { OverdueTick } from '../../../reading/schedule/schedules.sql';
import type { Facts, LoopFacts, RunnerFacts } from '../facts/facts';

/** The option that an operator has to raise to make a handler faster. */
export type LimitingOption = 'concurrency' | 'globalConcurrency' | 'perSecond' | 'perSecondPerTenant';

/** A time limit that some deliveries of a handler will exceed at its present pace. */
export interface Overrun {
  readonly limit: 'maxAge' | 'lateAfter';
  readonly limitMs: number;
  readonly option: LimitingOption;
}

/** What sets the pace of a handler's backlog. */
export type Pace =
  | { readonly type: 'global_limit'; readonly runs: number }
  | { readonly type: 'rate_limit'; readonly perSecond: number }
  | { readonly type: 'tenant_rate_limit'; readonly perSecond: number; readonly tenants: number }
  | { readonly type: 'replay'; readonly events: number; readonly capped: boolean; readonly perSecond: number | null };

/**
 * What a rule has found, where the common fields of a finding don't tell. `text/reasons.ts` words each type, and the
 * compiler reports a type that it lacks.
 */
export type Reason =
  /** A channel or the application has described the problem itself. */
  | { readonly type: 'reported'; readonly problem: string; readonly action: string | null }
  | { readonly type: 'slow_query' }
  | { readonly type: 'checks_omitted'; readonly checks: readonly string[] }
  | { readonly type: 'crashes'; readonly suspects: readonly string[]; readonly lacksHooks: boolean }
  | { readonly type: 'culprit'; readonly lacksHooks: boolean }
  | { readonly type: 'loop'; readonly loop: LoopFacts }
  | { readonly type: 'mismatch'; readonly mismatch: Mismatch }
  | { readonly type: 'stopped_workers' }
  /** No process runs a handler. The fields say what is known about its last worker and its name. */
  | {
      readonly type: 'unattended';
      readonly runner?: RunnerFacts | undefined;
      readonly missing?: Mismatch | undefined;
      readonly rename?: Mismatch | undefined;
    }
  | { readonly type: 'sender'; readonly trouble: SenderTrouble }
  | { readonly type: 'copied_database' }
  | { readonly type: 'paused_by_option' }
  | { readonly type: 'paused_itself'; readonly code: string }
  | { readonly type: 'planned_backlog'; readonly pace: Pace | null; readonly overrun: Overrun | null }
  | { readonly type: 'paced' }
  | { readonly type: 'late_attempt' }
  | { readonly type: 'postponed' }
  | { readonly type: 'waits_for_pause'; readonly channel: string }
  | { readonly type: 'waits_for_critical' }
  | { readonly type: 'tick_overdue'; readonly tick: OverdueTick }
  | { readonly type: 'tick_skipped' }
  | { readonly type: 'undecryptable' }
  | { readonly type: 'webhooks_wait'; readonly fault: 'format' | 'decryption' }
  | { readonly type: 'webhooks_lost'; readonly fault: 'format' | 'decryption' | 'crash' }
  | { readonly type: 'relay_down' }
  | { readonly type: 'unanswered_emails' }
  | { readonly type: 'expired_emails' }
  | { readonly type: 'lost_copies' }
  | { readonly type: 'cancelled_emails'; readonly emails: Facts['unsentEmails'] };
