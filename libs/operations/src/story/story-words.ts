import {
  type DeliveryStatus,
  deliveryStatuses,
  emailHandlersChannel,
  handlerChannels,
  handlerNameOf,
  handlersChannel,
} from '../../../queue/src';
import type { MessageDelivery } from '../describe/messages';
import type { SearchHit } from '../find/search';
import type { Story, StoryEntry } from './story';

/** The channels of this package, by their default names. */
const channelWords = new Map([
  [handlersChannel, 'Handler'],
  ['webhooks', 'Webhook'],
  ['email', 'Email'],
  [emailHandlersChannel, 'Email'],
]);

const emailChannels = new Set(['email', 'announcement']);
const uuid = /[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}/i;

/** Who gets a delivery, and through which channel. A handler's name needn't repeat what it listens to. */
export function recipientWords({ receiver, destination }: MessageDelivery): { name: string; channel: string } {
  const { channel, lane, name } = receiver;
  const handler = handlerChannels.includes(channel) ? (lane ?? (destination && handlerNameOf(destination))) : undefined;
  // A UUID tells the reader of a story nothing. The delivery's own page has it.
  const label = emailChannels.has(channel) && uuid.test(destination ?? '') ? 'To an account' : destination;
  return {
    name: handler ?? (lane === null ? (label ?? name) : name),
    channel: channelWords.get(channel) ?? channel,
  };
}

const verbs: Readonly<Record<StoryEntry['kind'], string>> = {
  received: 'Received',
  recorded: 'Recorded',
  published: 'Published',
  enqueued: 'Enqueued',
};

/**
 * What happened, such as `Recorded`, `order_paid`, `by payments`. `note` is its key or subject, unless the story is
 * named after it.
 */
export function entryWords(
  { kind, title, sender, causedBy, key, subject }: StoryEntry,
  story: Story,
): { verb: string; title: string | null; origin: string | null; note: string | null } {
  const cause = causedBy === null ? undefined : deliveriesIn(story).find(({ id }) => id === causedBy);
  const by = cause ? `by ${recipientWords(cause).name}` : causedBy && 'by a handler';
  const note = kind === 'received' ? key : subject;
  return {
    verb: verbs[kind],
    title,
    origin: sender === null ? by : `from ${sender}`,
    note: note === story.text ? null : note,
  };
}

/**
 * The statuses that the deliveries of a large event have, each with words such as `1,900 pending`. Empty if they
 * weren't counted.
 */
export function countWords({ counts }: StoryEntry): { status: DeliveryStatus; words: string }[] {
  if (counts === undefined) {
    return [];
  }
  return deliveryStatuses
    .filter((status) => counts[status] > 0)
    .map((status) => ({ status, words: `${counts[status].toLocaleString('en-GB')} ${status}` }));
}

export const countsLabel = 'All deliveries that followed from this event';

/** What an entry neither lists nor counts; empty if nothing. */
export function unlistedWords(entry: StoryEntry): string {
  const { deliveries, omitted, deleted } = entry;
  const count = (number: number, more = ''): string => `${number} ${more}${number === 1 ? 'delivery' : 'deliveries'}`;
  if (deliveries.length + omitted + deleted === 0) return 'No deliveries';
  const isUncounted = omitted > 0 && countWords(entry).length === 0;
  return [isUncounted && `${count(omitted, 'more ')} not shown`, deleted > 0 && `${count(deleted)} no longer kept`]
    .filter(Boolean)
    .join(', ');
}

export const cutWords = 'This story is too large to show all of it.';

export const deliveriesIn = ({ entries }: Story): MessageDelivery[] => entries.flatMap(({ deliveries }) => deliveries);

/**
 * Whether a story says more than the messages of a search, which show webhooks that no handler has published just as
 * well.
 */
export const isWorthTelling = ({ entries }: Story): boolean =>
  entries.some(({ kind, causedBy }) => kind !== 'published' || causedBy !== null);

/** The hits of a search that a story neither shows nor has on its later pages. */
export function hitsBeside(story: Story, hits: readonly SearchHit[]): SearchHit[] {
  const told = new Set(deliveriesIn(story).map(({ id }) => id));
  return hits.filter((hit) => {
    if (hit.kind !== 'message') return true;
    const isOlder = story.next !== null && (hit.matched === 'subject' || hit.matched === 'key');
    return !isOlder && !hit.message.deliveries.some(({ id }) => told.has(id));
  });
}
