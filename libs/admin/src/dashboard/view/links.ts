// Links of the dashboard are relative, so that it works behind any path prefix.
import { conditionNames, type DeliveryConditions, isInstant, type Receiver } from '../../../../operations/src';
import { handlerChannels, handlersChannel } from '../../../../queue/src';

/** Converts delivery conditions to query parameters. Hidden fields of forms have the same names. */
export function conditionsToQuery(conditions: DeliveryConditions): Record<string, string> {
  const entries = conditionNames.flatMap((name): [string, string][] => {
    const value = conditions[name];
    if (value === undefined) return [];
    // An empty parameter would be ignored, so the empty lane has a flag.
    if (name === 'lane' && value === '') return [['withoutLane', 'true']];
    return [[name, isInstant(name) ? (value as Date).toISOString() : String(value)]];
  });
  return Object.fromEntries(entries);
}

export const withQuery = (path: string, query: Readonly<Record<string, string>>): string =>
  Object.keys(query).length === 0 ? path : `${path}?${new URLSearchParams(query).toString()}`;

/** The URL of the list of deliveries that match the conditions. */
export const messagesHref = (conditions: DeliveryConditions, more: Readonly<Record<string, string>> = {}): string =>
  withQuery('messages', { ...conditionsToQuery(conditions), ...more });

/** The actions that change all deliveries of a list. */
export const bulkActions = ['cancel', 'retry', 'send'] as const;
export type BulkAction = (typeof bulkActions)[number];

/** The URL of the page that shows what a bulk action would change, and begins it. */
export const confirmHref = (kind: BulkAction, conditions: DeliveryConditions): string =>
  withQuery('confirm', { kind, ...conditionsToQuery(conditions) });

/** The condition for deliveries that count as waiting: all pending ones except the scheduled. */
export const waitingConditions = { state: ['running', 'due', 'retrying'] } as const;

/**
 * Selects the deliveries of one receiver. Those without a lane are a receiver too, which may share its channel with
 * others.
 */
export const receiverConditions = ({ channel, lane }: Pick<Receiver, 'channel' | 'lane'>): DeliveryConditions =>
  lane === null && handlerChannels.includes(channel) ? { channel } : { channel, lane: lane ?? '' };

/** Returns those of the conditions that say whose deliveries they select. A delivery never leaves such a selection. */
export const receiverPart = ({ channel, lane, handler }: DeliveryConditions): DeliveryConditions => ({
  ...(channel !== undefined && { channel }),
  ...(lane !== undefined && { lane }),
  ...(handler !== undefined && { handler }),
});

/** The URL of one delivery's page, relative to the root of the dashboard. */
export const messageHref = (id: string): string => `messages/${encodeURIComponent(id)}`;

export function receiverHref({ channel, lane }: Pick<Receiver, 'channel' | 'lane'>): string {
  if (lane === null) return withQuery('receiver', { channel });
  return handlerChannels.includes(channel)
    ? handlerHref({ channel, name: lane })
    : withQuery('receiver', { channel, lane });
}

/** The path of the page with the table of all handlers. */
export const handlersPath = 'handlers';

/** The path of the page that lists the schedules of `recorder.schedule`. */
export const schedulesPath = 'schedules';

type Handler = Pick<Receiver, 'channel' | 'name'>;

export const handlerHref = ({ channel, name }: Handler): string =>
  withQuery('handler', channel === handlersChannel ? { name } : { name, channel });

export const replayHref = ({ channel, name }: Handler): string => withQuery('replay', { handler: name, channel });

export const failingReceiversHref = (channel: string | null): string =>
  withQuery('receivers', { ...(channel !== null && { channel }), failing: 'true' });

/** Whether a form may redirect to this address: it must be a page of the dashboard, encoded as a header needs it. */
export const isReturnAddress = (address: string): boolean =>
  /^(now|handlers?|messages|failures|receivers?|replay|schedules|log|search)([/?][!-~]*)?$/.test(address);

/**
 * Returns the address of a form that a confirmation page may follow. The flag is no field of the form, because an older
 * process refuses unknown fields during a rolling deploy.
 */
export const askingAction = (action: 'begin' | 'selected'): string => `${action}?mayAsk`;
