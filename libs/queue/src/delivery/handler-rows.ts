import { digestOf } from './digest';

/*
 * How the deliveries of handlers are stored. Only this file spells their channels, and builds or parses their destinations, ordering keys
 * and tenants. For a handler named `crm`:
 *
 * | Column       | @DeliveryHandler    | The same for the inbox  | @EmailHandler                  | Incoming             |
 * | ------------ | ------------------- | ----------------------- | ------------------------------ | -------------------- |
 * | channel      | handlers            | handlers                | email.handlers                 | <channel>.incoming   |
 * | destination  | crm (order_paid)    | crm (from stripe)       | crm (order_paid)               | crm (order_paid)     |
 * | lane         | crm                 | crm                     | crm, or empty up to 1.3.0      | crm                  |
 * | tenant       | crm, or crm acme    | crm, or crm acme        | the lane, or crm acme          | crm                  |
 * | ordering_key | null, or crm/42     | null, or crm/<digest>   | null, or crm/42                | crm, while it queues |
 *
 * With `latestOnly`, the key is `latest only:crm/42`. With `priority`, the tenant is a {@link storedLevel}. A handler's name has no space and no slash. Every release reads and writes these
 * formats, and so do the triggers in `migrations`, so they can't change.
 *
 * The arguments of functions that return SQL are SQL expressions.
 */

// Channels

/** The channel of `@DeliveryHandler`. */
export const handlersChannel = 'handlers';

/** The channel of `@EmailHandler`. */
export const emailHandlersChannel = 'email.handlers';

/** All applications on a database share these channels. */
export const handlerChannels: readonly string[] = [handlersChannel, emailHandlersChannel];

/** SQL: the channel is one of {@link handlerChannels}. Written so that no index matches. */
export const ofHandlers = (channel: string): string => `${channel} || '' IN ('${handlerChannels.join("', '")}')`;

/** Where the deliveries of a channel of handlers wait until a process with their code has prepared them. */
export const incomingOf = (channel: string): string => `${channel}.incoming`;

/** SQL for {@link incomingOf}. */
export const incomingOfSql = (channel: string): string => `${channel} || '${incomingOf('')}'`;

/** The channel to which incoming deliveries move. Any other channel is returned as it is. */
export const preparedOf = (channel: string): string =>
  handlerChannels.find((each) => incomingOf(each) === channel) ?? channel;

export const isIncoming = (channel: string): boolean => preparedOf(channel) !== channel;

/** Whether the deliveries of a channel are for handlers, prepared or not. */
export const hasHandlers = (channel: string): boolean => handlerChannels.includes(preparedOf(channel));

// Lanes

/**
 * Whether every delivery of a channel has its handler's name as its lane. Emails that 1.3.0 or an earlier release has
 * recorded may have no lane, so only their destinations tell their handlers apart.
 */
export const hasLanePerHandler = (channel: string): boolean => channel === handlersChannel || isIncoming(channel);

/** Whether releases up to 1.3.0 also store the deliveries of a handler with these options in its lane. */
export const hasLaneInEveryRelease = (
  channel: string,
  options: { readonly tenant?: unknown; readonly perSecond?: unknown },
): boolean => hasLanePerHandler(channel) || options.tenant !== undefined || options.perSecond !== undefined;

// Destinations

export const eventDestination = (handler: string, type: string): string => `${handler} (${type})`;

export const inboxDestination = (handler: string, sender: string): string => `${handler} (from ${sender})`;

export const scheduleDestination = (handler: string): string => `${handler} (on schedule)`;

/** SQL for {@link scheduleDestination}. */
export const scheduleDestinationSql = (handler: string): string => `${handler} || '${scheduleDestination('')}'`;

/** The handler of a destination. A handler's name is returned as it is. */
export const handlerNameOf = (destination: string): string => destination.split(' ', 1)[0]!;

/** SQL for {@link handlerNameOf}. */
export const handlerNameSql = (destination: string): string => `split_part(${destination}, ' ', 1)`;

/** SQL: the delivery `d` is for this handler, prepared or not. It is one range in the index of failures by destination. */
export const isOfHandler = (handler: string): string =>
  `(d.channel || '' IN ('${handlerChannels.flatMap((each) => [each, incomingOf(each)]).join("', '")}')
    AND d.destination ~>=~ ${handler} AND d.destination ~<~ (${handler} || '!'))`;

/** The sender in an {@link inboxDestination}. */
export const inboxSenderOf = (destination: string): string | undefined => /\(from (.*)\)$/s.exec(destination)?.[1];

/**
 * The type of the event that is recorded when a delivery with this {@link eventDestination} fails, such as
 * `gave_up:crm/order_paid`.
 */
export function gaveUpType(destination: string): string {
  const handler = handlerNameOf(destination);
  const [prefix, type] = [`gave_up:${handler}/`, destination.slice(handler.length + 2, -1)];
  return prefix + (prefix.length + type.length > 200 ? digestOf(type) : type);
}

/** The handler and the event type in a {@link gaveUpType}. Undefined for all other types. */
export function reactedTo(eventType: string): { readonly handler: string; readonly type: string } | undefined {
  const [, handler, type] = /^gave_up:([^/]+)\/(.+)$/s.exec(eventType) ?? [];
  return handler === undefined ? undefined : { handler, type: type! };
}

// Ordering keys

/** Begins the ordering keys of which only the newest delivery runs. */
const latestOnlyPrefix = 'latest only:';

/** In characters, with the prefix. Together with the handler's name, it fits the column. */
const longestPlainKey = 150;

/** The option of a handler that has returned a key. */
type KeyOption = 'orderingKey' | 'latestOnly';

const prefixOf = (option: KeyOption): string => (option === 'latestOnly' ? latestOnlyPrefix : '');

/**
 * The column `ordering_key`. It has the handler's name, so that handlers don't wait for each other.
 *
 * @param isSecret stores only a digest, for the inbox, whose messages are encrypted
 */
export function storedKey(handler: string, option: KeyOption, key: string, isSecret: boolean): string {
  const prefix = prefixOf(option);
  return `${prefix}${handler}/${isSecret || prefix.length + key.length > longestPlainKey ? digestOf(key) : key}`;
}

/** The key in a {@link storedKey}, or its digest. */
export const plainKey = (stored: string | null | undefined): string | undefined => stored?.replace(/^[^/]*\//, '');

/** SQL for the handler of a {@link storedKey} from `latestOnly`. */
export const handlerOfLatestOnlySql = (stored: string): string =>
  `substring(${stored} FROM '^${latestOnlyPrefix}([^/]*)')`;

/** SQL: the delivery `d` has a key of this handler. It is one range in the index of keys. */
export const inKeysOfHandler = (handler: string, option: KeyOption): string =>
  `d.ordering_key >= '${prefixOf(option)}' || ${handler} || '/' AND d.ordering_key < '${prefixOf(option)}' || ${handler} || '0'`;

/**
 * Conditions on `d` for the ordering keys of a channel that are not from `latestOnly`. Each is one range in the index
 * of keys.
 */
export function besideLatestOnly(channel: string): string[] {
  const [from, to] = [`'${latestOnlyPrefix}'`, `'${latestOnlyPrefix.replace(':', ';')}'`];
  return [
    `d.ordering_key < ${from}`,
    `d.ordering_key >= ${from} AND d.ordering_key < ${to} AND NOT ${ofHandlers(channel)}`,
    `d.ordering_key >= ${to}`,
  ];
}

/** The `last_error` of a delivery that a newer one has replaced. */
export const replacedError = 'replaced';

/** Whether a newer delivery has run instead of this one. Its status doesn't tell. */
export const wasReplaced = ({
  status,
  lastError,
}: {
  readonly status: string;
  readonly lastError: string | null;
}): boolean => lastError === replacedError && (status === 'succeeded' || status === 'cancelled');

/** Begins the error of its last attempt row. The id of the newer delivery follows. */
export const replacedByPrefix = 'replaced_by:';

export const hasLatestOnlyKey = (delivery: {
  readonly channel: string;
  readonly orderingKey: string | null;
}): boolean =>
  delivery.orderingKey?.startsWith(latestOnlyPrefix) === true && handlerChannels.includes(delivery.channel);

/** SQL for {@link hasLatestOnlyKey}. Never null. */
export const isLatestOnly = (alias: string): string =>
  `coalesce(starts_with(${alias}.ordering_key, '${latestOnlyPrefix}') AND ${ofHandlers(`${alias}.channel`)}, false)`;

// Tenants

/**
 * The column `tenant` for a tenant of a handler. A space sorts before every character of a name, so the tenants of one
 * handler are a range in the indexes that begin with the tenant, which a scan can skip in one step.
 */
export const storedTenant = (handler: string, tenant: string): string => `${handler} ${tenant}`;

/** SQL for {@link storedTenant}. */
export const storedTenantSql = (handler: string, tenant: string): string => `${handler} || ' ' || ${tenant}`;

/** SQL: the column `tenant` is a {@link storedTenant} of this handler. */
export const isTenantOfHandler = (stored: string, handler: string): string =>
  `starts_with(${stored}, ${handler} || ' ')`;

/** SQL for the first text after the tenants of a handler. */
export const afterTenantsOf = (handler: string): string => `(${handler} || '!')`;

/**
 * SQL: the delivery `d` is in the lane of this handler, with or without a tenant. It is one range in the indexes of
 * lanes.
 */
export const inTenantsOfHandler = (handler: string): string =>
  `d.tenant >= ${handler} AND d.tenant < ${afterTenantsOf(handler)}`;

/** What follows the handler's name in the column `tenant`: a tenant or a level. Undefined for all other deliveries. */
export function handlerMemberOf(channel: string, lane: string | null, stored: string | null): string | undefined {
  if (!lane || stored === lane || !handlerChannels.includes(channel)) return undefined;
  const prefix = storedTenant(lane, '');
  return stored?.startsWith(prefix) ? stored.slice(prefix.length) : undefined;
}

/** What the handler's `tenant` returned for a stored delivery. Undefined for all other deliveries. */
export function handlerTenantOf(channel: string, lane: string | null, stored: string | null): string | undefined {
  const member = handlerMemberOf(channel, lane, stored);
  return member === undefined || levelNames.includes(member) ? undefined : member;
}

/** The column as `Delivery.tenant`. A delivery with a level has the same as one without: its handler's name. */
export const shownTenantOf = (channel: string, lane: string | null, stored: string | null): string | null =>
  handlerMemberOf(channel, lane, stored) === undefined ? stored : (handlerTenantOf(channel, lane, stored) ?? lane);

/**
 * SQL conditions that between them find the deliveries `d` with a tenant of this lane, each for its own query. Only
 * handlers have several. A single range would read all lanes of any other tenant.
 *
 * @param known any one of them
 */
export const inTenantsOf = (channel: string, lane: string, known: string): string[] => [
  `d.tenant = ${known}`,
  // With <>, the index would return the known tenant's rows a second time.
  ...['<', '>'].map((side) => `${ofHandlers(channel)} AND ${inTenantsOfHandler(lane)} AND d.tenant ${side} ${known}`),
];

// Priorities

/** The levels of `priority`. */
export const priorities = { first: 1, usual: 5, last: 10 } as const;

/** They sort by level. The tab tells them from a tenant such as `priority:01`. */
const levelNames = Array.from({ length: priorities.last }, (_, n) => `priority:\t${String(n + 1).padStart(2, '0')}`);

/** The column `tenant` for a level of a handler, so that the indexes of lanes and keys sort its deliveries by priority. */
export const storedLevel = (handler: string, priority: number): string =>
  storedTenant(handler, levelNames[priority - 1]!);

/**
 * The values that this column has for a handler with `priority`, in order. The first is for what was recorded without
 * the option.
 */
export const levelsOf = (handler: string): string[] => [
  handler,
  ...levelNames.map((name) => storedTenant(handler, name)),
];

/** The level in a {@link storedLevel}. Undefined for all other deliveries. */
export function priorityOf(channel: string, lane: string | null, stored: string | null): number | undefined {
  const index = levelNames.indexOf(handlerMemberOf(channel, lane, stored) ?? '');
  return index < 0 ? undefined : index + 1;
}
