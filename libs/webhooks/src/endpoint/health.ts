import type { DisabledReason } from './endpoint-views';

const day = 86_400_000;

/**
 * When the tenant is warned, in ms since the first failure: after one day, after three, and a day before the endpoint
 * is disabled.
 */
const warningTimesMs = (disableAfterMs: number): number[] => [1 * day, 3 * day, disableAfterMs - day];

/** What is known about an endpoint. It is working, failing (`failingSince` is set) or disabled (`disabledFor` is set). */
export interface Health {
  /** Counts repairs. */
  readonly version: number;
  readonly disabledFor: DisabledReason | null;
  /** The first failure since the last success, in ms since 1970. */
  readonly failingSince: number | null;
  /** How many were given since then. */
  readonly warnings: number;
}

/** What a customer does. `moved`: the URL or the headers changed. */
export type Action = { readonly type: 'moved' | 'enabled' | 'disabled' };

/** How a request ended. `seen` is the endpoint's health when it began. */
export interface Result {
  readonly type: 'accepted' | 'test_accepted' | 'failed' | 'gone';
  readonly seen: Health;
  /** The message had ended, and a person sent it again. Without that, an idle endpoint would have stayed enabled. */
  readonly isResent?: boolean;
  /** The option `endpoints.disableAfter`: how long after its first failure an endpoint without a success is disabled. */
  readonly disableAfterMs: number;
}

/**
 * All changes of an endpoint's health. Returns `health` itself if nothing changes.
 *
 * Days count instead of failures: a busy endpoint that is down for an hour fails more often than a quiet one that is
 * gone.
 *
 * @param now in ms since 1970
 */
export function nextHealth(health: Health, event: Action | Result, now: number): Health {
  const { version, disabledFor, failingSince, warnings } = health;
  const working = { version, disabledFor: null, failingSince: null, warnings: 0 };
  const repaired = { ...working, version: version + 1 };
  if ('seen' in event && (disabledFor !== null || event.seen.version !== version)) return health;
  switch (event.type) {
    case 'enabled':
    case 'test_accepted':
      return repaired;
    case 'moved':
      // A disabled endpoint keeps `failingSince`, from when on the customer resends.
      return disabledFor === null ? repaired : { ...health, version: version + 1 };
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
 * Whether the change ends the hold and the backoff of what waits. At a disabled endpoint, that would only fail it
 * sooner.
 */
export const isRepair = (before: Health, after: Health): boolean =>
  after.version !== before.version && after.disabledFor === null;
