import { card, html, type Html } from '../../../../pages/src';
import {
  countsLabel,
  type DeliveryConditions,
  statusCountLabels,
  truncatedStoryNotice,
  storyDeliveries,
  entryHeading,
  explainEmailError,
  type MessageDelivery,
  progressLabel,
  recipientLabels,
  repeatLabel,
  type Story,
  type StoryEntry,
  successDetails,
  unlistedDeliveriesText,
} from '../../../../operations/src';
import { messageHref, messagesHref, withQuery } from '../view/links';
import { link, livePart, type View } from '../view/view';
import { bidiIsolated, numberText } from '../view/text';
import { stateView } from './message-table';
import { type Hindrances, type BadgeState, deliveryBadgeState } from './message-words';

/** The colours of badges, from the worst state to the best. */
const tonesWorstFirst: readonly BadgeState['tone'][] = ['bad', 'warn', 'info', 'plain', 'good'];

/** The badges of the latest delivery to each receiver, worst first. */
const latestBadgeStates = (deliveries: readonly MessageDelivery[], hindrances: Hindrances): BadgeState[] =>
  deliveries
    .filter(({ isLatest }) => isLatest)
    .map((each) => deliveryBadgeState(each, hindrances))
    .toSorted((a, b) => tonesWorstFirst.indexOf(a.tone) - tonesWorstFirst.indexOf(b.tone));

/** Counts the deliveries of a story (timeline) by state, such as `8 deliveries: 1 retrying, 7 succeeded.` */
export function storySummary(story: Story, hindrances: Hindrances): string | false {
  const labels = latestBadgeStates(storyDeliveries(story), hindrances).map(({ label }) => label.toLowerCase());
  const counts = [...new Set(labels)].map((label) => `${labels.filter((each) => each === label).length} ${label}`);
  const isPart = story.next !== null || story.isCut || story.entries.some(({ omitted }) => omitted > 0);
  const all = `${numberText(labels.length)} ${labels.length === 1 ? 'delivery' : 'deliveries'}${isPart ? ' on this page' : ''}`;
  return labels.length > 0 && `${all}: ${counts.join(', ')}.`;
}

/** Renders the timeline of a subject: each event and message, with the state of its deliveries below it. */
export const storyView = (view: View, story: Story, hindrances: Hindrances): Html =>
  livePart(
    'story',
    card(
      { isFlush: true },
      progressView(view, story),
      html`<ol class="story" aria-label="Story">
        ${story.entries.map((entry) => storyEntryView(view, story, entry, hindrances))}
      </ol>`,
      story.isCut && html`<footer>${truncatedStoryNotice}</footer>`,
      story.next !== null &&
        html`<footer>
          <span>The story began earlier.</span>
          <a class="button slim" href="${view.root}${withQuery('search', { q: story.text, before: story.next })}">Older</a>
        </footer>`,
    ),
  );

/** Renders one event or message of a story (timeline), with its deliveries. */
function storyEntryView(view: View, story: Story, entry: StoryEntry, hindrances: Hindrances): Html {
  const { verb, title, origin, notes } = entryHeading(entry, story);
  const unlisted = unlistedDeliveriesText(entry);
  return html`<li class="step ${latestBadgeStates(entry.deliveries, hindrances)[0]?.tone ?? 'plain'}">
    <div class="what">
      <span>
        ${verb} ${title !== null && html`<b><bdi>${title}</bdi></b>`} ${origin !== null && bidiIsolated(origin)}
        ${notes.map((note) => html`<small>${link(view, withQuery('search', { q: note }), html`<bdi>${note}</bdi>`)}</small> `)}
      </span>
      <small class="dim">${view.clock.timeWithSeconds(entry.at)}</small>
    </div>
    <ul>
      ${countsView(view, entry)}
      ${entry.deliveries.map((each) => deliveryView(view, entry, each, hindrances))}
      ${repeatViews(view, entry)}
      ${unlisted !== '' && html`<li class="dim">${unlisted}</li>`}
    </ul>
  </li>`;
}

/** Renders counts by status as links to their lists, which have the bulk actions. */
const countLinks = (view: View, counted: Story | StoryEntry, conditions: DeliveryConditions): Html[] =>
  statusCountLabels(counted).map(
    ({ status, words }, index) =>
      html`${index > 0 && ', '}${link(view, messagesHref({ ...conditions, status }), words)}`,
  );

/** Renders the progress of a subject: how many of its deliveries have each status, on all pages of its story. */
function progressView(view: View, story: Story): Html | false {
  const links = countLinks(view, story, { subject: story.text });
  return links.length > 0 && html`<header><span><span class="dim">${progressLabel}:</span> ${links}</span></header>`;
}

/** Renders the counts of an event with too many deliveries to list. They come first, since 100 rows may follow. */
function countsView(view: View, entry: StoryEntry): Html | false {
  const links = countLinks(view, entry, { eventId: entry.id });
  return links.length > 0 && html`<li><span class="dim">${countsLabel}</span> <span>${links}</span></li>`;
}

/** Renders the repeats of an event's dedupe keys, each with a link to its first delivery. */
const repeatViews = (view: View, { repeats = [] }: StoryEntry): Html[] =>
  repeats.map(
    ({ name, firstDeliveryId: id }) => html`<li>
      <span>${bidiIsolated(name)}</span>
      <span class="dim">${repeatLabel(id)} ${id !== null && link(view, messageHref(id), id)}</span>
    </li>`,
  );

/** Renders one delivery of a story (timeline): who gets it, and its state. */
function deliveryView(view: View, entry: StoryEntry, delivery: MessageDelivery, hindrances: Hindrances): Html {
  const { name, channel } = recipientLabels(delivery);
  const meaning = explainEmailError(delivery.receiver.channel, delivery.lastError);
  const [before, at, after] = successDetails(delivery, entry) ?? [];
  return html`<li>
    <span>
      ${delivery.isDeleted ? bidiIsolated(name) : link(view, messageHref(delivery.id), bidiIsolated(name))}
      <small class="dim">${channel}${!delivery.isLatest && ', sent again later'}</small>
    </span>
    <span>${stateView(view, deliveryBadgeState(delivery, hindrances))}${at && html`<span class="detail">${before}${view.clock.time(at, entry.at)}${after}</span>`}</span>
    ${meaning !== undefined && html`<small class="meaning dim">${meaning}</small>`}
  </li>`;
}
