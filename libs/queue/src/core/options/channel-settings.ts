import {
  byDefault,
  count,
  type Duration,
  duration,
  either,
  flag,
  type Given,
  group,
  listOf,
  numberLike,
  type OptionPath,
  type Resolved,
  type Rule,
} from '../../../../options/src';
import { manual, type Retention } from './retention';

/** The rules for the option `retry` as exponential backoff with jitter. */
const backoffRules = {
  /** Upper bound of the random wait after the first attempt. It doubles with each attempt. */
  first: byDefault('10s', duration('1ms', '1d')),
  /** The highest value that the bound reaches. */
  max: byDefault('1h', duration('1ms', '30d')),
};

/** The delays between attempts, in order. There is no attempt after the last one. */
const retryDelaysRule = listOf(duration('1ms', '30d'), 100);
/** The rule for `retry` as an object with `first` and `max`. */
const backoffRule = group(backoffRules);
/** The rule for the option `retry`, which is either the bounds of an exponential backoff or a list of delays. */
const retryRule: Rule<RetrySettings | readonly Duration[], Resolved<typeof backoffRules> | readonly number[]> & {
  readonly byDefault: RetrySettings;
} = {
  ...backoffRule,
  read(value, at, lower) {
    if (Array.isArray(value)) return retryDelaysRule.read(value, at);
    // Bounds that are left out have their defaults if the module's setting is a list.
    return backoffRule.read(value, at, lower && 'first' in lower ? lower : undefined);
  },
};

/** The rule for one retention period: a duration, or `'manual'` for no automatic clean-up. */
const retentionPeriodRule = either(manual, duration(0, '3650d'));
/** The rules for how long ended deliveries are kept, by status. */
const retentionRules = {
  succeeded: byDefault('7d', retentionPeriodRule),
  /** A failed delivery with an ordering key is kept for the same time; then its key is abandoned. */
  failed: byDefault('30d', retentionPeriodRule),
  cancelled: byDefault('30d', retentionPeriodRule),
};

/** The rules for a channel's option `lane`, which divides slots among tenants and lanes. */
const laneRules = {
  /**
   * Largest share of a process's slots that one tenant gets while another waits, and of a tenant's slots that one of
   * its lanes gets: above 0, at most 1.
   */
  share: byDefault(
    0.5,
    numberLike((value) => value > 0 && value <= 1, 'must be a number above 0 and at most 1', 'Write 0.5 for a half'),
  ),
};

/** The bounds of the exponential backoff between attempts. */
export interface RetrySettings extends Given<typeof backoffRules> {}
/** How a channel's slots are shared among its tenants and lanes. */
export interface LaneSettings extends Given<typeof laneRules> {}
/** How long ended deliveries are kept, by status. Clean-up never deletes `'manual'` ones. */
export type RetentionSettings = typeof manual | Given<typeof retentionRules>;

/** The rule for `retention` as an object with a period for each status. */
const retentionByStatusRule = group(retentionRules);
/** The rule for a channel's option `retention`. `'manual'` applies to all three statuses. */
const retentionRule: Rule<RetentionSettings, Retention> & { readonly byDefault: Given<typeof retentionRules> } = {
  ...retentionByStatusRule,
  read: (value, at, lower) =>
    value === manual
      ? { succeeded: manual, failed: manual, cancelled: manual }
      : retentionByStatusRule.read(value, at, lower),
};

/** The rules for the module's `retention`, which covers events as well as deliveries. */
const moduleRetentionRules = {
  ...retentionRules,
  /**
   * How long an event is kept after its last delivery was deleted, or after it was recorded if it had none. A replay
   * reaches as far back. Among the applications on one schema, the longest holds. Default: `'30d'`.
   */
  events: byDefault('30d', retentionPeriodRule),
};

/** The rule for the module's option `retention`. Events belong to no channel, so `byDefault` leaves them out. */
export const moduleRetention: Rule<
  typeof manual | Given<typeof moduleRetentionRules>,
  Resolved<typeof moduleRetentionRules>
> & {
  readonly byDefault: Given<typeof retentionRules>;
} = {
  byDefault: retentionByStatusRule.byDefault,
  read: (value, at) => at.read(moduleRetentionRules, value === manual ? retentionRule.read(value, at) : value),
};

/**
 * The rules for how a channel sends. They are the part of {@link commonSettings} that the module's options validate in
 * the same way.
 */
export const sendSettings = {
  /** Workers per channel and process, 0 to 100. Use 0 for a process that only records. */
  workers: byDefault(2, count(0, 100)),
  /** Maximum number of deliveries in flight per worker, 1 to 10,000. */
  concurrency: byDefault(10, count(1, 10_000)),
  /** Time limit for one attempt. */
  sendTimeout: byDefault('10s', duration('1ms', '1d')),
  /** How long a worker may hold a delivery before another one takes over: at least `sendTimeout` plus 5 seconds. */
  lease: byDefault('60s', duration('1ms', '1d')),
  /**
   * Limits of the random wait between attempts: `first` after the first attempt, doubled with each attempt up to `max`.
   * Or a list of the waits, such as `['5s', '5m', '2h']`, each up to 10 % shorter or longer. Then the delivery fails
   * after the last one.
   */
  retry: retryRule,
};

/** Settings that the module's options define for all channels and that each channel can override. */
export const commonSettings = {
  ...sendSettings,
  /** How long to keep ended deliveries. `'manual'`, for all or for one of the three, turns off their clean-up. */
  retention: retentionRule,
};

/** The rules and defaults for all settings of a channel. */
export const settingsOfChannel = {
  /**
   * How long a delivery may be sent, counted from its creation, its `notBefore` or an operator's last retry. Default:
   * none; required in `@DeliveryChannel`.
   */
  maxAge: duration('1ms', '3650d'),
  ...commonSettings,
  /**
   * Maximum number of attempts since the creation or an operator's last retry. Then the delivery fails. Default: no
   * limit.
   */
  maxAttempts: count(1, 1_000_000),
  /** Whether operators can retry cancelled deliveries. Never applies to deliveries with an ordering key. */
  revivesCancelled: byDefault(true, flag),
  /**
   * Maximum share of a process's slots that one tenant may use while another is waiting, and of a tenant's slots that
   * one of its lanes may use: above 0, at most 1.
   */
  lane: group(laneRules),
};

/** The settings of a channel, set in `@DeliveryChannel` or `channels.<name>`. The module's options are the defaults. */
export interface ChannelSettings extends Given<typeof settingsOfChannel> {}

/** The effective settings of a channel, with durations in ms. */
export interface ResolvedSettings extends Resolved<typeof settingsOfChannel> {}
/** The settings that channels inherit from the module's options, with durations in ms. */
export interface ChannelDefaults extends Omit<ResolvedSettings, 'maxAge'> {}

/**
 * Validates the settings of a channel and merges them over `lower`.
 *
 * @param lower settings to fall back to; by default, the built-in defaults
 * @param others names of valid options that are read elsewhere
 */
export function channelSettings(
  place: OptionPath,
  given: unknown,
  lower?: ResolvedSettings,
  others?: readonly string[],
): ResolvedSettings {
  const settings = place.read(settingsOfChannel, given, lower, others);
  requireBoundsInOrder(place, given as ChannelSettings, settings);
  return settings;
}

/**
 * Throws an options error if `retry.first` is above `retry.max`. It checks only if both are given, because otherwise
 * one is a default, which adapts to the other.
 */
export function requireBoundsInOrder(
  place: OptionPath,
  { retry: given }: Pick<ChannelSettings, 'retry'>,
  { retry: read }: Pick<ResolvedSettings, 'retry'>,
): void {
  if (!given || !('first' in given) || !('first' in read)) return;
  const { first, max } = read;
  if (given.first === undefined || given.max === undefined || first <= max) return;
  const rule = `must be at most retry.max (${max} ms), which the wait never exceeds`;
  place.at('retry').at('first').refuse(given.first, rule, 'Lower it, or raise retry.max');
}

/** How much longer than `sendTimeout` a lease must last, in ms, so that there is time to write the outcome. */
const leaseMarginMs = 5_000;

/** Whether the settings let a lease expire during its attempt, or before the outcome is written. */
export const outlastsLease = ({ lease, sendTimeout }: Pick<ResolvedSettings, 'lease' | 'sendTimeout'>): boolean =>
  lease < sendTimeout + leaseMarginMs;

/** Throws an options error unless `lease` is at least 5 seconds longer than `sendTimeout`. */
export function requireLeaseOverTimeout(place: OptionPath, { lease, sendTimeout }: ResolvedSettings): void {
  if (!outlastsLease({ lease, sendTimeout })) return;
  const rule = `must be at least sendTimeout and 5 seconds (${sendTimeout + leaseMarginMs} ms), so that an outcome is written while the claim still holds`;
  place.at('lease').refuse(lease, rule, 'Raise lease or lower sendTimeout');
}
