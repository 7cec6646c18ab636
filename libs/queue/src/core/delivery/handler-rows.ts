import { digestOf } from './digest';

/*
 * How the deliveries of handlers are stored. No other file spells their channels, or builds or parses their
 * destinations, ordering keys and tenants. For a handler named `crm`:
 *
 * | Column       | @DeliveryHandler    | The same for the inbox  | @EmailHandler                  | Incoming             |
 * | ------------ | ------------------- | ----------------------- | ------------------------------ | -------------------- |
 * | channel      | handlers            | handlers                | email.handlers                 | <channel>.incoming   |
 * | destination  | crm (order_paid)    | crm (from stripe)       | crm (order_paid)               | crm (order_paid)     |
 * | lane         | crm                 | crm                     | crm                            | crm                  |
 * | tenant       | crm, or crm acme    | crm, or crm acme        | crm, or crm acme               | crm                  |
 * | ordering_key | null, or crm/42     | null, or crm/<digest>   | null, or crm/42                | crm, while it queues |
 *
 * With `latestOnly`, the key is `latest only:crm/42`, and under `keys: 'perTenant'` it is `latest only:crm/tenant:<digest>/42`. With `priority`, the tenant is a {@link storedLevel}. A handler's
 * name has no space and no slash. Every release reads and writes these formats, and so do the triggers in `migrations`,
 * so they can't change. A succeeded email of 1.3.0 or earlier can have an empty lane and tenant.
 *
 * The arguments of functions that return SQL are SQL expressions.
 */

// Channels

/** The channel of `@DeliveryHandler`. */
export const handlersChannel = 'handlers';

/** The channel of `@EmailHandler`. */
export const emailHandlersChannel = 'email.handlers';

/** The channels in which handlers run. All applications on a database share them. */
export const handlerChannels: readonly string[] = [handlersChannel, emailHandlersChannel];

/** SQL condition: the channel is one of {@link handlerChannels}. It is written so that no index matches. */
export const isHandlerChannelSql = (channel: string): string =>
  `${channel} || '' IN ('${handlerChannels.join("', '")}')`;

/**
 * Returns the name of the incoming channel, where deliveries for handlers wait until a process with their code has
 * prepared them.
 */
export const incomingOf = (channel: string): string => `${channel}.incoming`;

/** SQL for the name of a channel's incoming channel, like {@link incomingOf}. */
export const incomingOfSql = (channel: string): string => `${channel} || '${incomingOf('')}'`;

/** Returns the channel to which an incoming channel's deliveries move once prepared. Any other is returned as is. */
export const preparedOf = (channel: string): string =>
  handlerChannels.find((handlerChannel) => incomingOf(handlerChannel) === channel) ?? channel;

/** Whether this is an incoming channel, whose deliveries wait to be prepared for their handlers. */
export const isIncoming = (channel: string): boolean => preparedOf(channel) !== channel;

/** Whether the deliveries of a channel are for handlers, prepared or not. */
export const hasHandlers = (channel: string): boolean => handlerChannels.includes(preparedOf(channel));

// Destinations

/** The `destination` of a handler's delivery for an event of this type, such as `crm (order_paid)`. */
export const eventDestination = (handler: string, type: string): string => `${handler} (${type})`;

/** The `destination` of a handler's delivery for a message in the inbox, such as `crm (from stripe)`. */
export const inboxDestination = (handler: string, sender: string): string => `${handler} (from ${sender})`;

/** The `destination` of a handler's delivery for a tick of its schedule, such as `crm (on schedule)`. */
export const scheduleDestination = (handler: string): string => `${handler} (on schedule)`;

/** SQL for the `destination` of a scheduled handler's delivery, like {@link scheduleDestination}. */
export const scheduleDestinationSql = (handler: string): string => `${handler} || '${scheduleDestination('')}'`;

/** Returns the handler's name from a delivery's destination. A handler's name is returned as it is. */
export const handlerNameOf = (destination: string): string => destination.split(' ', 1)[0]!;

/** SQL for the handler's name in a destination, like {@link handlerNameOf}. */
export const handlerNameSql = (destination: string): string => `split_part(${destination}, ' ', 1)`;

const preparedAndIncomingChannels = handlerChannels.flatMap((prepared) => [prepared, incomingOf(prepared)]);

/**
 * SQL condition: the delivery `d` is for this handler, prepared or not. It is one range in the index of failures by
 * destination.
 */
export const isOfHandler = (handler: string): string =>
  `(d.channel || '' IN ('${preparedAndIncomingChannels.join("', '")}')
    AND d.destination ~>=~ ${handler} AND d.destination ~<~ (${handler} || '!'))`;

/** Returns the sender's name from an {@link inboxDestination}, or undefined for other destinations. */
export const inboxSenderOf = (destination: string): string | undefined => /\(from (.*)\)$/s.exec(destination)?.[1];

/** The prefix of the event type for each function that declares a reaction to the end of a delivery. */
const reactionPrefixes = { gaveUp: 'gave_up', emailSent: 'email_sent' } as const;

/** What a reaction waits for: a final failure, or an email that was accepted. */
export type ReactionTrigger = keyof typeof reactionPrefixes;

/**
 * The type of the event that is recorded when a delivery with this {@link eventDestination} fails or is sent, such as
 * `gave_up:crm/order_paid` or `email_sent:receipt/order_paid`.
 */
export function reactionType(trigger: ReactionTrigger, destination: string): string {
  const handler = handlerNameOf(destination);
  const prefix = `${reactionPrefixes[trigger]}:${handler}/`;
  const type = destination.slice(handler.length + 2, -1);
  return prefix + (prefix.length + type.length > 200 ? digestOf(type) : type);
}

/** Parses a {@link reactionType} into the handler that ended and its event type. Returns undefined for other types. */
export function parseReactionType(
  eventType: string,
): { readonly trigger: ReactionTrigger; readonly handler: string; readonly type: string } | undefined {
  const [, prefix, handler, type] = /^(gave_up|email_sent):([^/]+)\/(.+)$/s.exec(eventType) ?? [];
  if (handler === undefined || type === undefined) return undefined;
  return { trigger: prefix === reactionPrefixes.gaveUp ? 'gaveUp' : 'emailSent', handler, type };
}

// Ordering keys

/** The prefix of `latestOnly` ordering keys, of which only the newest delivery runs. */
const latestOnlyPrefix = 'latest only:';

/**
 * The longest ordering key that is stored as it is instead of as a digest, in characters and with its prefix. Together
 * with the handler's name, it fits the column.
 */
const maxPlainKeyLength = 150;

/** How many hex digits of a tenant's digest stand before its keys. The name itself might not fit the column. */
const tenantDigestLength = 32;

/** The handler option from which an ordering key comes. */
type KeyOption = 'orderingKey' | 'latestOnly';

/** Returns the prefix of the stored ordering keys that come from this handler option. */
const keyPrefix = (option: KeyOption): string => (option === 'latestOnly' ? latestOnlyPrefix : '');

/**
 * Returns the column `ordering_key` for a handler's key. It contains the handler's name, so that handlers don't wait
 * for each other.
 *
 * @param isSecret stores only a digest, for the inbox, whose messages are encrypted
 * @param tenant the tenant that has this key for itself, under `keys: 'perTenant'`
 */
export function storedKey(handler: string, option: KeyOption, key: string, isSecret: boolean, tenant?: string): string {
  const prefix = keyPrefix(option);
  const scope = tenant === undefined ? '' : `tenant:${digestOf(tenant).slice(0, tenantDigestLength)}/`;
  const needsDigest = isSecret || prefix.length + scope.length + key.length > maxPlainKeyLength;
  return `${prefix}${handler}/${scope}${needsDigest ? digestOf(key) : key}`;
}

/** Matches what a {@link storedKey} has before the handler's key: the prefix, the handler's name and the tenant. */
const beforeKeyPattern = new RegExp(`^[^/]*/(tenant:[0-9a-f]{${tenantDigestLength}}/)?`);

/** Returns the handler's key in a {@link storedKey}, or its digest. */
export const plainKey = (stored: string | null | undefined): string | undefined =>
  stored?.replace(beforeKeyPattern, '');

/** SQL for the handler's name in a {@link storedKey} from `latestOnly`. */
export const handlerOfLatestOnlySql = (stored: string): string =>
  `substring(${stored} FROM '^${latestOnlyPrefix}([^/]*)')`;

/** SQL condition: the delivery `d` has an ordering key of this handler. It is one range in the index of keys. */
export const inKeysOfHandler = (handler: string, option: KeyOption): string =>
  `d.ordering_key >= '${keyPrefix(option)}' || ${handler} || '/'
   AND d.ordering_key < '${keyPrefix(option)}' || ${handler} || '0'`;

/** The first text after all `latestOnly` keys. The semicolon is the character after the colon. */
const afterLatestOnlyKeys = latestOnlyPrefix.replace(':', ';');

/** SQL condition: the ordering key of `d` has the prefix of `latestOnly`, which other channels may use as they like. */
const hasLatestOnlyPrefix = `d.ordering_key >= '${latestOnlyPrefix}' AND d.ordering_key < '${afterLatestOnlyKeys}'`;

/** SQL condition: the ordering key of the delivery `d` is from `latestOnly`. It is one range in the index of keys. */
export const inLatestOnlyKeys = (channel: string): string =>
  `${hasLatestOnlyPrefix} AND ${isHandlerChannelSql(channel)}`;

/**
 * SQL conditions that together find the deliveries `d` whose ordering keys are not from `latestOnly`. Each is one range
 * in the index of keys.
 */
export function besideLatestOnly(channel: string): string[] {
  return [
    `d.ordering_key < '${latestOnlyPrefix}'`,
    `${hasLatestOnlyPrefix} AND NOT ${isHandlerChannelSql(channel)}`,
    `d.ordering_key >= '${afterLatestOnlyKeys}'`,
  ];
}

/** The `last_error` of a delivery that a newer one has replaced. */
export const replacedError = 'replaced';

/** Whether a newer delivery of its `latestOnly` key has replaced this one. The status alone doesn't show that. */
export const wasReplaced = ({
  status,
  lastError,
}: {
  readonly status: string;
  readonly lastError: string | null;
}): boolean => lastError === replacedError && (status === 'succeeded' || status === 'cancelled');

/** The prefix of the error in a replaced delivery's last attempt. The id of the newer delivery follows it. */
export const replacedByPrefix = 'replaced_by:';

/** Whether a delivery has an ordering key from a handler's option `latestOnly`. */
export const hasLatestOnlyKey = (delivery: {
  readonly channel: string;
  readonly orderingKey: string | null;
}): boolean =>
  delivery.orderingKey?.startsWith(latestOnlyPrefix) === true && handlerChannels.includes(delivery.channel);

/** SQL condition: the delivery has a `latestOnly` key, like {@link hasLatestOnlyKey}. It is never null. */
export const isLatestOnly = (alias: string): string =>
  `coalesce(starts_with(${alias}.ordering_key, '${latestOnlyPrefix}')
            AND ${isHandlerChannelSql(`${alias}.channel`)}, false)`;

// Ticks

/** The fields that show whether a delivery is a tick of a schedule. */
type TickFields = { readonly channel: string; readonly destination: string | null };

/** Whether a delivery is a prepared tick of a schedule. */
export const isTick = ({ channel, destination }: TickFields): boolean =>
  handlerChannels.includes(channel) && destination === scheduleDestination(handlerNameOf(destination ?? ''));

/** SQL condition: the delivery is a prepared tick, like {@link isTick}. */
export const isTickSql = (alias: string): string =>
  `(${alias}.destination = ${scheduleDestinationSql(handlerNameSql(`${alias}.destination`))}
    AND ${isHandlerChannelSql(`${alias}.channel`)})`;

/**
 * Whether a newer tick has replaced this one after a failed attempt. The time of that is its deadline, which no other
 * tick has, and with which the processes of every release refuse a retry.
 */
export const isReplacedTick = (delivery: TickFields & { readonly deadline: Date | null }): boolean =>
  delivery.deadline !== null && isTick(delivery);

/** SQL condition: the delivery `d` is such a tick, like {@link isReplacedTick}. */
export const isReplacedTickSql = `(d.deadline IS NOT NULL AND ${isTickSql('d')})`;

// Dedupe keys

/** Returns the column `dedupe_key` for a handler's key. It contains the handler's name, as an ordering key does. */
export const storedDedupeKey = (handler: string, key: string, tenant?: string): string =>
  storedKey(handler, 'orderingKey', key, false, tenant);

/**
 * The column `dedupe_digest` of a handler's delivery, by its option `dedupeUntil`. It is constant, because a repeat may
 * have any content.
 */
export const dedupeDigests = { deleted: 'first wins', ended: 'until ended' } as const;

/** The fields of a draft that say how its dedupe key is compared. */
interface DedupedDraft {
  readonly channel: string;
  readonly dedupeDigest: string | null;
}

/** Whether a draft's dedupe key comes from a handler with the default `dedupeUntil`, so that a repeat is no conflict. */
export const isDedupedUntilDeleted = (draft: DedupedDraft): boolean =>
  draft.dedupeDigest === dedupeDigests.deleted && handlerChannels.includes(draft.channel);

/** Whether a draft's dedupe key comes from a handler with `dedupeUntil: 'ended'`. */
export const isDedupedUntilEnded = (draft: DedupedDraft): boolean =>
  draft.dedupeDigest === dedupeDigests.ended && handlerChannels.includes(draft.channel);

/** SQL condition: the delivery `d` has its dedupe key until it ends, like {@link isDedupedUntilEnded}. */
export const isDedupedUntilEndedSql = `(d.dedupe_digest = '${dedupeDigests.ended}' AND ${isHandlerChannelSql('d.channel')})`;

/** SQL for the id of the newer delivery that has taken the dedupe key of the ended delivery `d`, or null. */
export const dedupeKeyTakenBySql = '(CASE WHEN d.dedupe_key IS NULL THEN d.dedupe_digest END)';

// Tenants

/**
 * The column `tenant` for a tenant of a handler. A space sorts before every character of a name, so the tenants of one
 * handler are a range in the indexes that begin with the tenant, which a scan can skip in one step.
 */
export const storedTenant = (handler: string, tenant: string): string => `${handler} ${tenant}`;

/** SQL for the column `tenant` of a handler's tenant, like {@link storedTenant}. */
export const storedTenantSql = (handler: string, tenant: string): string => `${handler} || ' ' || ${tenant}`;

/** SQL condition: the column `tenant` is a {@link storedTenant} of this handler. */
export const isTenantOfHandler = (stored: string, handler: string): string =>
  `starts_with(${stored}, ${handler} || ' ')`;

/** SQL for the first text that sorts after all stored tenants of a handler, as the end of their range in an index. */
export const afterTenantsOf = (handler: string): string => `(${handler} || '!')`;

/**
 * SQL condition: the delivery `d` is in the lane of this handler, with or without a tenant. It is one range in the
 * indexes of lanes.
 */
export const inTenantsOfHandler = (handler: string): string =>
  `d.tenant >= ${handler} AND d.tenant < ${afterTenantsOf(handler)}`;

/**
 * Returns what follows the handler's name in the column `tenant`: a tenant or a priority level. Returns undefined if
 * the delivery has neither, or is not for a handler.
 */
export function handlerMemberOf(channel: string, lane: string | null, stored: string | null): string | undefined {
  if (!lane || stored === lane || !handlerChannels.includes(channel)) return undefined;
  const prefix = storedTenant(lane, '');
  return stored?.startsWith(prefix) ? stored.slice(prefix.length) : undefined;
}

/** Returns the tenant that a handler's option `tenant` gave a stored delivery, or undefined if there is none. */
export function handlerTenantOf(channel: string, lane: string | null, stored: string | null): string | undefined {
  const member = handlerMemberOf(channel, lane, stored);
  return member === undefined || priorityLevelNames.includes(member) ? undefined : member;
}

/**
 * Converts the column `tenant` to `Delivery.tenant`. A delivery with a priority level gets the same as one without: its
 * handler's name.
 */
export const shownTenantOf = (channel: string, lane: string | null, stored: string | null): string | null =>
  handlerMemberOf(channel, lane, stored) === undefined ? stored : (handlerTenantOf(channel, lane, stored) ?? lane);

/**
 * SQL conditions that together find the deliveries `d` of all tenants of this lane, each for a separate query. Only the
 * lanes of handlers have several tenants. A single range would read all lanes of any other tenant.
 *
 * @param knownTenant any one of the lane's tenants
 */
export const inTenantsOf = (channel: string, lane: string, knownTenant: string): string[] => [
  `d.tenant = ${knownTenant}`,
  // With <>, the index would return the known tenant's rows a second time.
  ...['<', '>'].map(
    (side) => `${isHandlerChannelSql(channel)} AND ${inTenantsOfHandler(lane)} AND d.tenant ${side} ${knownTenant}`,
  ),
];

// Priorities

/** The first, the default and the last level of a handler's option `priority`. */
export const priorities = { first: 1, usual: 5, last: 10 } as const;

/**
 * The names of the priority levels as the column `tenant` stores them. They sort by level, and the tab distinguishes
 * them from a tenant such as `priority:01`.
 */
const priorityLevelNames = Array.from(
  { length: priorities.last },
  (_, n) => `priority:\t${String(n + 1).padStart(2, '0')}`,
);

/**
 * Returns the column `tenant` for a handler's priority level, so that the indexes of lanes and keys sort its deliveries
 * by priority.
 */
export const storedLevel = (handler: string, priority: number): string =>
  storedTenant(handler, priorityLevelNames[priority - 1]!);

/**
 * Lists the values of the column `tenant` for a handler with `priority`, in order. The first is for deliveries that
 * were recorded without the option.
 */
export const levelsOf = (handler: string): string[] => [
  handler,
  ...priorityLevelNames.map((name) => storedTenant(handler, name)),
];

/** Returns the priority in a {@link storedLevel}, or undefined if the delivery has none. */
export function priorityOf(channel: string, lane: string | null, stored: string | null): number | undefined {
  const index = priorityLevelNames.indexOf(handlerMemberOf(channel, lane, stored) ?? '');
  return index < 0 ? undefined : index + 1;
}
