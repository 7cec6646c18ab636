import { card, heading, html, type Html, type HtmlValue, table } from '../../../../pages/src';
import {
  matchedNameText,
  otherSubjects,
  storyDeliveries,
  type SearchHit,
  searchLimit,
  type Story,
} from '../../../../operations/src';
import { hasHandlers, isAddressSubject, queuedEmailType } from '../../../../queue/src';
import { messageHref, messagesHref, receiverHref, withQuery } from '../view/links';
import { emptyState, link, type PageContent, type View } from '../view/view';
import { bidiIsolated, deliveriesText } from '../view/text';
import { type MessageRow, messageTable, messageRows } from './message-table';
import type { Hindrances } from './message-words';
import { unnamedReceiversNote } from './receivers-page';
import { storySummary, storyView } from './story-view';

type MessageHit = Extract<SearchHit, { kind: 'message' }>;
/** A search result that is not a message, such as a receiver or a customer. */
type OtherHit = Exclude<SearchHit, MessageHit>;

/** The data of the page with search results. */
export interface SearchFacts {
  readonly text: string;
  /** The customer to whose deliveries the search was limited. */
  readonly customer: string | undefined;
  /** The timeline of the subject that the search text names, if there is one. */
  readonly story: Story | undefined;
  /** The search results that the story doesn't show. */
  readonly hits: readonly SearchHit[];
  /** The subjects that the text may mean, the most likely first. */
  readonly subjects: readonly string[];
  readonly hindrances: Hindrances;
}

/** The maximum number of subjects that a search suggests. */
const maxSuggestions = 5;

const hitKindLabels: Readonly<Record<OtherHit['kind'], string>> = {
  delivery: 'Delivery',
  receiver: 'Receiver',
  ordering_key: 'Ordering key',
  customer: 'Customer',
  destination: 'Destination',
  event: 'Event',
};

const hitKindLabel = (hit: OtherHit): string =>
  hit.kind === 'receiver' && hasHandlers(hit.receiver.channel) ? 'Handler' : hitKindLabels[hit.kind];

/** The URL that a search result other than a message links to. */
function otherHitHref(hit: OtherHit): string {
  if (hit.kind === 'delivery') return messageHref(hit.id);
  if (hit.kind === 'receiver') return receiverHref(hit.receiver);
  // The ids of a few hundred deliveries would make the address too long for the server.
  if (hit.kind === 'event') return messagesHref({ eventId: hit.value });
  return messagesHref(hit.conditions);
}

/**
 * The URL that a search result links to. A message links to the delivery that needs attention, and has no URL if
 * clean-up has deleted all its deliveries.
 */
function hitHref(hit: SearchHit): string | undefined {
  if (hit.kind !== 'message') return otherHitHref(hit);
  const kept = hit.message.deliveries.filter(({ isDeleted, isLatest }) => isLatest && !isDeleted);
  const delivery = kept.find(({ status }) => status !== 'succeeded') ?? kept[0];
  return delivery && messageHref(delivery.id);
}

/**
 * The URL to which a search with a single result redirects: always for an id, and otherwise unless a story (timeline)
 * says more. Undefined if the results must be listed.
 */
export function singleResultHref(hits: readonly SearchHit[], story: Story | undefined): string | undefined {
  const [hit] = hits;
  if (!hit || hits.length > 1 || hit.more) return undefined;
  const isId = hit.kind === 'delivery' || hit.kind === 'event' || (hit.kind === 'message' && hit.matched === 'id');
  return isId || !story || isOneDelivery(story) ? hitHref(hit) : undefined;
}

/**
 * Whether a story (timeline) is only one delivery, so that the search can redirect to it. A subject always gets its
 * story, so that the page doesn't depend on how far an order has come.
 */
const isOneDelivery = (story: Story): boolean =>
  !isAddressSubject(story.text) &&
  story.entries.length === 1 &&
  story.entries[0]?.subject !== story.text &&
  storyDeliveries(story).length === 1;

/** Whether a story (timeline) has a pending delivery, listed or only counted. */
const hasPending = (story: Story): boolean =>
  storyDeliveries(story).some(({ status }) => status === 'pending') ||
  story.entries.some(({ counts }) => counts !== undefined && counts.pending > 0);

/** Renders search results: a story (timeline), messages with their state at each receiver, and all other matches. */
export function searchPage(view: View, facts: SearchFacts): PageContent {
  const { text, customer, story, hits, subjects, hindrances } = facts;
  const messages = hits.filter((hit) => hit.kind === 'message');
  const others = hits.filter((hit) => hit.kind !== 'message');
  const parts = [
    messages.length > 0 && messageHitsCard(view, facts, messages),
    others.length > 0 && otherHitsCard(view, others),
  ];
  if (story) {
    const addressTitle = isAddressSubject(text) ? 'The emails to one address' : undefined;
    const title = addressTitle ?? html`The story of “<bdi>${text}</bdi>”`;
    return {
      title: addressTitle ?? `The story of ${text}`,
      refresh: hasPending(story) ? 5_000 : 0,
      main: html`${heading({ title, details: [storySummary(story, hindrances)], isLive: true })}
      ${matchNotice(view, story, subjects)} ${storyView(view, story, hindrances)} ${parts.toReversed()}`,
    };
  }
  // The receivers of a customer are a better start than its latest messages.
  const isMessageFirst = messages.some(({ matched }) => matched !== 'customer');
  const results = isMessageFirst ? parts : parts.toReversed();
  return {
    title: `Search for ${text}`,
    main: html`${heading({
      title: html`${hits.length === 0 ? 'Nothing found' : 'Results'} for “<bdi>${text}</bdi>”`,
      details: [
        customer !== undefined &&
          html`Only deliveries of <bdi>${customer}</bdi>. ${link(view, withQuery('search', { q: text }), 'Search all customers')}`,
        hits.length === 0 && unsearchedNote(view, text),
      ],
    })}
    ${subjects.length > 0 && html`<p class="notice info">Did you mean ${subjectLinks(view, subjects)}?</p>`}
    ${hits.length === 0 ? card({ isFlush: true }, view.hasOnlyHandlers ? handlerSearchTips : searchTips) : results}`,
  };
}

/** Renders links to the stories of subjects, as alternatives in a sentence. */
const subjectLinks = (view: View, subjects: readonly string[]): HtmlValue =>
  subjects
    .slice(0, maxSuggestions)
    .map((q, nth) => html`${nth > 0 && ' or '}${link(view, withQuery('search', { q }), html`<bdi>${q}</bdi>`)}`);

/** Says that a story (timeline) was found by a key or an account, and links to the subjects that it may be a part of. */
function matchNotice(view: View, story: Story, suggested: readonly string[]): HtmlValue {
  const matchedText = matchedNameText(story);
  const subjects = suggested.length > 0 ? suggested : otherSubjects(story);
  const advice = subjects.length > 0 && html` See the story of ${subjectLinks(view, subjects)}.`;
  const isWorthSaying = subjects.length > 0 || story.matched === 'ordering_key';
  return matchedText && isWorthSaying && html`<p class="notice info">${bidiIsolated(matchedText)}${advice}</p>`;
}

/** Says what a search without results has left out. */
function unsearchedNote({ isCommand, canSeePayload, hasOnlyHandlers }: View, text: string): string | undefined {
  if (isCommand && /[@.]/.test(text)) {
    return 'This dashboard doesn’t have the application’s keys, so it can’t find queued emails by address, or endpoints by host.';
  }
  if (isCommand && !hasOnlyHandlers) return unnamedReceiversNote;
  if (!text.includes('@')) return undefined;
  return canSeePayload
    ? 'A queued email is found only by its first recipient, and not by a further one in to, cc or bcc.'
    : 'Recipients were not searched, because you may not see them.';
}

/** The tips that a search without results shows. */
const searchTips = emptyState(
  'Subjects, keys and event types must match exactly',
  "Search for a subject such as an order number, a sender's id, a key, an event type, a customer, a receiver, a host, or the id of a " +
    'delivery or event. Each is found until clean-up deletes it. ' +
    searchLimit,
);

/** The tips that a search without results shows in an application that has only handlers. */
const handlerSearchTips = emptyState(
  'Subjects, keys and event types must match exactly',
  'Search for a subject such as an order number, a key, an event type, a tenant, a handler, or the id of a delivery or event. ' +
    'Each is found until clean-up deletes it.',
);

function messageHitsCard(view: View, { text, customer, hindrances }: SearchFacts, hits: readonly MessageHit[]): Html {
  const nextCursor = hits.at(-1)?.next;
  const isCut = hits.some(({ more, next }) => more === true || next !== undefined);
  const shown = text.includes('@') ? withoutEmailReactions(hits) : hits;
  const rows = shown.flatMap(({ message }): MessageRow[] => {
    const deliveryRows = messageRows(message, hindrances);
    return deliveryRows.length > 0 ? deliveryRows : [unsentMessageRow(message)];
  });
  const query = { q: text, ...(customer !== undefined && { customer }) };
  return card(
    { title: isCut ? `The newest ${deliveriesText(rows.length)}` : deliveriesText(rows.length), isFlush: true },
    messageTable(view, rows),
    isCut &&
      html`<footer>
        <span>There are more deliveries.</span>
        ${nextCursor !== undefined && html`<a class="button slim" rel="next" href="${view.root}${withQuery('search', { ...query, after: nextCursor })}">Older</a>`}
      </footer>`,
  );
}

/**
 * Leaves out the reactions among the results for an address, unless nothing else is left. The success of a reaction
 * would look like that of an email.
 */
function withoutEmailReactions(hits: readonly MessageHit[]): readonly MessageHit[] {
  const others = hits.filter(
    ({ message }) => message.title === queuedEmailType || !isAddressSubject(message.subject ?? ''),
  );
  return others.length > 0 ? others : hits;
}

/** The table row of a message without deliveries, for example because no endpoint subscribes to its type. */
const unsentMessageRow = ({ id, title, subject, customer, channel, createdAt }: MessageHit['message']): MessageRow => ({
  id,
  hasPage: false,
  title: title ?? id,
  subject,
  customer,
  receiver: { channel, lane: null, name: channel },
  destination: null,
  state: { tone: 'plain', label: hasHandlers(channel) ? 'No handler' : 'No receiver', detail: [] },
  at: createdAt,
});

/** Renders the search results that are not messages, such as receivers and customers. */
function otherHitsCard(view: View, hits: readonly OtherHit[]): Html {
  const nameOf = (hit: OtherHit): string => {
    if (hit.kind === 'delivery') return hit.id;
    return hit.kind === 'receiver' ? hit.receiver.name : hit.value;
  };
  const channelOf = (hit: OtherHit): string | undefined => {
    if (hit.kind === 'delivery') return undefined;
    return hit.kind === 'receiver' ? hit.receiver.channel : hit.conditions.channel;
  };
  const cut = hits.filter(({ more }) => more).map((hit) => `${hitKindLabel(hit).toLowerCase()}s`);
  return card(
    { title: hits.every((hit) => hitKindLabel(hit) === 'Receiver') ? 'Receivers' : 'Matching names', isFlush: true },
    table(
      'Matching names',
      [{ label: 'Name', kind: 'main' }, { label: 'Kind' }, ...(view.hasOnlyHandlers ? [] : [{ label: 'Channel' }])],
      hits.map((hit) => ({
        cells: [link(view, otherHitHref(hit), bidiIsolated(nameOf(hit))), hitKindLabel(hit), channelOf(hit)],
      })),
    ),
    cut.length > 0 && html`<footer>More ${cut.join(' and ')} match. Type more of the name to find them.</footer>`,
  );
}
