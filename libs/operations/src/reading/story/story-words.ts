import {
  type DeliveryStatus,
  deliveryStatuses,
  emailHandlersChannel,
  handlerChannels,
  handlerNameOf,
  handlersChannel,
  isAddressSubject,
  queuedEmailHandler,
  queuedEmailType,
  webhooksChannel,
} from '../../../../queue/src';
import { emailChannels } from '../../built-in-channels/reading/email-errors';
import { emailEventTitle } from '../../built-in-channels/reading/email-events';
import type { MessageDelivery } from '../../core/messages';
import type { SearchHit } from '../search/search';
import type { Story, StoryEntry } from './story';

/** The labels that a story (timeline) shows for the channels of this package, by their default names. */
const channelLabels = new Map([
  [handlersChannel, 'Handler'],
  [webhooksChannel, 'Webhook'],
  ['email', 'Email'],
  [emailHandlersChannel, 'Email'],
]);

const uuidPattern = /[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}/i;

/** Whether the built-in handler of `EmailQueue` sends this delivery. */
const isQueuedEmail = ({ receiver, destination }: MessageDelivery): boolean =>
  receiver.channel === emailHandlersChannel && handlerNameOf(destination ?? '') === queuedEmailHandler;

/**
 * Returns the labels of a delivery in a story (timeline): who gets it, and through which channel. A handler is shown by
 * its name, without the event that it listens to.
 */
export function recipientLabels(delivery: MessageDelivery): { name: string; channel: string } {
  const { receiver, destination } = delivery;
  const { channel, lane, name } = receiver;
  const channelLabel = channelLabels.get(channel) ?? channel;
  if (isQueuedEmail(delivery)) return { name: 'To the mail server', channel: channelLabel };
  const handler = handlerChannels.includes(channel) ? (lane ?? (destination && handlerNameOf(destination))) : undefined;
  // A UUID tells the reader of a story nothing. The delivery's own page has it.
  const label = emailChannels.has(channel) && uuidPattern.test(destination ?? '') ? 'To an account' : destination;
  const receiverLabel = lane === null ? (label ?? name) : name;
  return { name: handler ?? receiverLabel, channel: channelLabel };
}

/** The verb that begins each kind of timeline entry. */
const entryVerbs: Readonly<Record<StoryEntry['kind'], string>> = {
  received: 'Received',
  recorded: 'Recorded',
  published: 'Published',
  enqueued: 'Enqueued',
};

/**
 * Returns the parts of a timeline entry's heading, such as `Recorded`, `order_paid` and `by payments`. `notes` are the
 * entry's key or subjects, except the one that the story is named after.
 */
export function entryHeading(
  { kind, title, label, sender, causedBy, key, subject, furtherSubjects = [] }: StoryEntry,
  story: Story,
): { verb: string; title: string | null; origin: string | null; notes: string[] } {
  const cause = causedBy === null ? undefined : storyDeliveries(story).find(({ id }) => id === causedBy);
  const by = cause ? causeLabel(cause) : causedBy && 'by a handler';
  const names = [kind === 'received' ? key : subject, ...furtherSubjects].filter((name) => name !== null);
  const action =
    kind === 'recorded' && title === queuedEmailType
      ? { verb: 'Queued', title: label ? `email (${label})` : 'email' }
      : { verb: entryVerbs[kind], title: emailEventTitle(title, label) ?? title };
  return {
    ...action,
    origin: sender === null ? by : `from ${sender}`,
    notes: names.filter((name) => name !== story.text && !isAddressSubject(name)),
  };
}

/**
 * Names the delivery that has caused a timeline entry. A webhook or a queued email records nothing itself: the entry
 * follows from its outcome, and the title of an email's reaction already names that outcome.
 */
function causeLabel(cause: MessageDelivery): string | null {
  const { name } = recipientLabels(cause);
  if (isQueuedEmail(cause)) return null;
  return cause.receiver.channel === webhooksChannel ? `after the webhook to ${name}` : `by ${name}`;
}

/**
 * The statuses that the deliveries of a subject or a large event have, each with words such as `1,900 pending`. Empty
 * if they weren't counted.
 */
export function statusCountLabels({ counts }: Story | StoryEntry): { status: DeliveryStatus; words: string }[] {
  if (counts === undefined) {
    return [];
  }
  return deliveryStatuses
    .filter((status) => counts[status] > 0)
    .map((status) => ({ status, words: `${counts[status].toLocaleString('en-GB')} ${status}` }));
}

/** The label of a story's (timeline's) counts by status. */
export const progressLabel = 'Deliveries of the events with this subject';

/** The label of a timeline entry's counts by status. */
export const countsLabel = 'All deliveries that followed from this event';

/**
 * Says how many deliveries a timeline entry neither lists nor counts, such as `3 deliveries no longer kept`. The text
 * is empty if there are none.
 */
export function unlistedDeliveriesText(entry: StoryEntry): string {
  const { deliveries, omitted, deleted } = entry;
  const count = (number: number, more = ''): string => `${number} ${more}${number === 1 ? 'delivery' : 'deliveries'}`;
  if (deliveries.length + omitted + deleted === 0 && !entry.repeats) return 'No deliveries';
  const isUncounted = omitted > 0 && statusCountLabels(entry).length === 0;
  return [isUncounted && `${count(omitted, 'more ')} not shown`, deleted > 0 && `${count(deleted)} no longer kept`]
    .filter(Boolean)
    .join(', ');
}

/** The words for a repeat of a dedupe key in a timeline entry. The id of the first delivery follows, if it is known. */
export const repeatLabel = (firstDeliveryId: string | null): string =>
  firstDeliveryId === null ? 'repeat of an earlier delivery' : 'repeat of delivery';

/** The notice on a page of a story (timeline) that leaves out entries or deliveries. */
export const truncatedStoryNotice = 'This story is too large to show all of it.';

/** The words for the kinds of names whose story may be only a part of a subject's. */
const partialNameTexts: Partial<Record<NonNullable<Story['matched']>, string>> = {
  account: 'the account of an email',
  message_id: 'the id of a received message',
  key: 'the idempotency key of a message',
  ordering_key: 'an ordering key',
};

/** Says what the text of a story (timeline) is, unless it is a subject or an id. */
export function matchedNameText({ text, matched }: Story): string | undefined {
  const kind = matched && partialNameTexts[matched];
  return kind && `“${text}” is ${kind}, so this story may lack other deliveries of its subject.`;
}

/** Returns the subjects of a story's (timeline's) entries, except the one that it is named after. */
export const otherSubjects = ({ text, entries }: Story): string[] =>
  [...new Set(entries.flatMap(({ subject }) => subject ?? []))].filter(
    (subject) => subject !== text && !isAddressSubject(subject),
  );

/** Returns all deliveries that a page of a story (timeline) lists. */
export const storyDeliveries = ({ entries }: Story): MessageDelivery[] =>
  entries.flatMap(({ deliveries }) => deliveries);

/**
 * Whether a story (timeline) adds anything to the results of a search. It doesn't if it has only webhooks that no
 * handler has published, because the search shows those just as well.
 */
export const addsToSearchResults = ({ entries }: Story): boolean =>
  entries.some(({ kind, causedBy }) => kind !== 'published' || causedBy !== null);

/** The hits of a search that a story (timeline) neither shows nor has on its later pages. */
export function hitsOutsideStory(story: Story, hits: readonly SearchHit[]): SearchHit[] {
  const shownIds = new Set(storyDeliveries(story).map(({ id }) => id));
  return hits.filter((hit) => {
    if (hit.kind !== 'message') return true;
    const isOlder = story.next !== null && (hit.matched === 'subject' || hit.matched === 'key');
    return !isOlder && !hit.message.deliveries.some(({ id }) => shownIds.has(id));
  });
}
