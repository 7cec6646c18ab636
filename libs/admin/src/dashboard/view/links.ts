import { conditionNames, type DeliveryConditions, isInstant, type Receiver } from '../../../../operations/src';
import { handlerChannels, handlersChannel } from '../../../../queue/src';

/** The conditions as query parameters. Hidden fields of forms have the same names. */
export function queryOf(conditions: DeliveryConditions): Record<string, string> {
  const entries = conditionNames.flatMap((name): [string, string][] => {
    const value = conditions[name];
    if (value === undefined) return [];
    // Empty fields are ignored.
    if (name === 'lane' && value === '') return [['withoutLane', 'true']];
    return [[name, isInstant(name) ? (value as Date).toISOString() : String(value)]];
  });
  return Object.fromEntries(entries);
}

export const withQuery = (path: string, query: Readonly<Record<string, string>>): string =>
  Object.keys(query).length === 0 ? path : `${path}?${new URLSearchParams(query).toString()}`;

export const messagesHref = (conditions: DeliveryConditions, more: Readonly<Record<string, string>> = {}): string =>
  withQuery('messages', { ...queryOf(conditions), ...more });

/** The deliveries that count as waiting: all pending ones but the scheduled. */
export const waitingOnes = { state: ['running', 'due', 'retrying'] } as const;

/**
 * Selects the deliveries of one receiver. Those without a lane are a receiver too, which may share its channel with
 * others.
 */
export const ofReceiver = ({ channel, lane }: Pick<Receiver, 'channel' | 'lane'>): DeliveryConditions =>
  lane === null && handlerChannels.includes(channel) ? { channel } : { channel, lane: lane ?? '' };

export const messageHref = (id: string): string => `messages/${encodeURIComponent(id)}`;

export function receiverHref({ channel, lane }: Pick<Receiver, 'channel' | 'lane'>): string {
  if (lane === null) return withQuery('receiver', { channel });
  return handlerChannels.includes(channel)
    ? handlerHref({ channel, name: lane })
    : withQuery('receiver', { channel, lane });
}

/** The page with the table of all handlers. */
export const handlersPath = 'handlers';

type Handler = Pick<Receiver, 'channel' | 'name'>;

export const handlerHref = ({ channel, name }: Handler): string =>
  withQuery('handler', channel === handlersChannel ? { name } : { name, channel });

export const replayHref = ({ channel, name }: Handler): string => withQuery('replay', { handler: name, channel });

export const failingReceiversHref = (channel: string | null): string =>
  withQuery('receivers', { ...(channel !== null && { channel }), failing: 'true' });

/** The pages to which a form may return. Their addresses are encoded, as a header needs them. */
export const isPage = (address: string): boolean =>
  /^(now|handlers?|messages|failures|receivers?|replay|log|search)([/?][!-~]*)?$/.test(address);
