import { paceKeys } from '../../channels/rates/pace-keys';
import { permitIntervalMs } from '../../channels/rates/pacer';
import type { Channel } from '../../channels/registry/channel-registry';
import { rulesOf } from '../../channels/registry/tuning';
import { type Claim, storedTenantOf } from '../../core/delivery/row';

/** The longest time by which an entry is due before its permit. Waking a worker and claiming it take that long. */
const maxLeadMs = 100;
/** The share of the time between two permits by which a start may be late, so that a slow rate waits in no slot. */
const latenessShare = 0.03;
/** How much earlier than planned a claim may come. It waits for its permit in its slot. */
export const toleranceMs = 50;
/**
 * How far ahead the turns of a waitlist are planned. On a busy machine, a turn can take longer than the time between
 * two permits, so the next ones must not wait for it.
 */
export const plannedAheadMs = 400;

/** The rate of one tenant of a handler, with all that the statements of its waitlist need. */
export interface TenantRate {
  /** The key of the tenant's rate and waitlist. */
  readonly rateKey: string;
  /** The time between two permits. */
  readonly intervalMs: number;
  /** How long before its permit an entry is due. */
  readonly leadMs: number;
  /** How many entries are kept due at their permits. They last until the list has moved up again. */
  readonly frontSize: number;
  /** How many deliveries one permit serves at most. */
  readonly batchSize: number;
  /** The handler's `maxAge`, in ms. */
  readonly maxAge: number;
}

/** Returns the `perSecondPerTenant` of a delivery's handler, if it has one. */
export const perSecondPerTenant = (channel: Channel, { delivery }: Claim): number | undefined =>
  rulesOf(channel, delivery.lane)?.perSecondPerTenant;

/** Returns the rate of a claim's tenant. Undefined unless its handler has `perSecondPerTenant`. */
export function tenantRateOf(channel: Channel, claim: Claim): TenantRate | undefined {
  if (perSecondPerTenant(channel, claim) === undefined) return undefined;
  const handler = claim.delivery.lane!;
  return tenantRateByKey(channel, handler, paceKeys.tenant(handler, storedTenantOf(claim)));
}

/** Returns the rate with this key. Undefined unless this process has the handler, with `perSecondPerTenant`. */
export function tenantRateByKey(channel: Channel, handler: string, rateKey: string): TenantRate | undefined {
  const rules = rulesOf(channel, handler);
  if (rules?.perSecondPerTenant === undefined) return undefined;
  const intervalMs = permitIntervalMs(rules.perSecondPerTenant);
  return {
    rateKey,
    intervalMs,
    leadMs: Math.max(0, maxLeadMs - latenessShare * intervalMs),
    frontSize: 2 + Math.ceil(plannedAheadMs / intervalMs),
    batchSize: rules.batchSize ?? 1,
    maxAge: (channel.lanes?.get(handler) ?? channel).maxAge,
  };
}
