// This file has all changes of an endpoint's health, as one pure function. Each repair starts a new version, and
// results of an older one change nothing: if a request that began before the repair fails, its message is sent again,
// and the failure doesn't count against the endpoint. A success writes nothing while the endpoint works, so only the
// process that made two overlapping requests knows which ended first. Across processes, the next attempt corrects a
// countdown that began in error. Each attempt also checks whether the countdown is over, so no timer is needed.
import { dayMs } from '../../../../utils/src';
import type { DisabledReason } from './endpoint-views';

/**
 * When the tenant is warned, in ms since the first failure: after one day, after three, and a day before the endpoint
 * is disabled.
 */
const warningTimesMs = (disableAfterMs: number): number[] => [1 * dayMs, 3 * dayMs, disableAfterMs - dayMs];

/** An endpoint's state: working, failing (`failingSince` is set) or disabled (`disabledFor` is set). */
export interface Health {
  /** The number of repairs. It fences off the results of requests that began before the last one. */
  readonly version: number;
  readonly disabledFor: DisabledReason | null;
  /** The first failure since the last success, in ms since 1970. */
  readonly failingSince: number | null;
  /** How many warnings the tenant has had since `failingSince`. */
  readonly warnings: number;
}

/**
 * A change by a customer that affects an endpoint's health. `moved` means that the URL or the headers changed, and
 * `unsubscribed` that the endpoint no longer wants any of the types that have failed.
 */
export type CustomerAction = { readonly type: 'moved' | 'unsubscribed' | 'enabled' | 'disabled' };

/** How a request ended. `seen` is the endpoint's health when it began. */
export interface RequestResult {
  readonly type: 'accepted' | 'test_accepted' | 'failed' | 'gone';
  readonly seen: Health;
  /** Whether a person sent the message again after it had ended. Without that, an idle endpoint would stay enabled. */
  readonly isResent?: boolean;
  /** How long an endpoint may fail without a success before it is disabled (`endpoints.disableAfter`). */
  readonly disableAfterMs: number;
}

/**
 * The state machine of an endpoint's health. Returns `health` itself if the event changes nothing.
 *
 * Days count instead of failures: a busy endpoint that is down for an hour fails more often than a quiet one that is
 * gone.
 *
 * @param now in ms since 1970
 */
export function nextHealth(health: Health, event: CustomerAction | RequestResult, now: number): Health {
  const { version, disabledFor, failingSince, warnings } = health;
  const working = { version, disabledFor: null, failingSince: null, warnings: 0 };
  const repaired = { ...working, version: version + 1 };
  if ('seen' in event && (disabledFor !== null || event.seen.version !== version)) return health;
  switch (event.type) {
    case 'enabled':
    case 'test_accepted':
      return repaired;
    case 'moved':
      // A disabled endpoint keeps `failingSince`, because the customer resends the messages from that time on.
      return disabledFor === null ? repaired : { ...health, version: version + 1 };
    case 'unsubscribed':
      return disabledFor === null ? working : health;
    case 'disabled':
      return disabledFor === null ? { ...health, disabledFor: 'manual' } : health;
    case 'accepted':
      return failingSince === null ? health : working;
    case 'gone':
    case 'failed': {
      const hasRecovered = event.seen.failingSince !== null && (failingSince ?? Infinity) > event.seen.failingSince;
      if (hasRecovered) return health;
      if (event.type === 'gone') return { ...health, disabledFor: 'gone' };
      if (failingSince === null) return { ...health, failingSince: now };
      // Always warn before disabling: a quiet endpoint may fail for the first time in a week.
      const isOverdue = now - failingSince >= event.disableAfterMs && warnings > 0;
      if (isOverdue && !event.isResent) return { ...health, disabledFor: 'failing' };
      const due = warningTimesMs(event.disableAfterMs).filter((after) => now - failingSince >= after).length;
      return due > warnings ? { ...health, warnings: due } : health;
    }
  }
}

/**
 * Whether a change of health ends the hold and the backoff of the endpoint's waiting messages. At a disabled endpoint
 * it doesn't, because they would only fail sooner.
 */
export const isRepair = (before: Health, after: Health): boolean =>
  after.version !== before.version && after.disabledFor === null;
