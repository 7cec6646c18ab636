import { digestOf } from '../../core/delivery/digest';

/*
 * The keys of the table `webhook_paces`. Despite its name, the table stores a time by a key for the handlers, emails
 * and webhooks alike. During a deployment, two releases use the same rows, so no key may change.
 */

/** Returns SQL for the table, so that the workers needn't know its name. */
export const paceTable = (schema: string): string => `${schema}.webhook_paces`;

/** The calls of a tenant that are rate-limited. */
export const tenantActions = ['tests', 'changes', 'resends'] as const;

/** A kind of call that is rate-limited per tenant. */
export type TenantAction = (typeof tenantActions)[number];

/** The beginning of all keys of `perSecondPerTenant`. The database's function `waitlists_of` repeats it. */
export const tenantKeyPrefix = 'tenant ';

/** Returns the name of the handler in a key of `perSecondPerTenant`. */
export const handlerOfTenantKey = (key: string): string => key.split(' ')[1]!;

/** The keys of rate limits. In their rows, `next_at` is the time of the first free permit. */
export const paceKeys = {
  /** The `perSecond` of a handler. */
  handler: (channel: string, handler: string): string => `${channel} ${handler}`,
  /** The `perSecondPerTenant` of a handler, for one stored tenant. It names no customer. */
  tenant: (handler: string, tenant: string): string => `${tenantKeyPrefix}${handler} ${digestOf(tenant).slice(0, 32)}`,
  /** The set or learned rate of any other lane, such as an endpoint. Statements and `is_paced` look it up by lane. */
  lane: (lane: string): string => lane,
  /** The `perSecond` of `EmailModule`, which applies to all transports together. */
  allEmails: 'email',
  /** The learned rate of an email transport. */
  emailTransport: (transport: string): string => `email ${transport}`,
  /** The limit on one kind of a tenant's calls. */
  tenantAction: (action: TenantAction, tenant: string): string => `${action} ${tenant}`,
} as const;

/** SQL for the keys of rows that only record a time. Each argument is an SQL expression. */
export const paceKeySql = {
  /** When the emails of a channel last waited for a rate limit. The function `is_paced` reads it. */
  pacedChannel: (channel: string): string => `'paced ' || ${channel}`,
  /** When a call with an idempotency key was first made. */
  idempotentCall: (digest: string): string => `'call ' || ${digest}`,
} as const;
