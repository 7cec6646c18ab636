import { activeFirst, eventText, type HandlerView } from '../../../../operations/src';
import { card, heading, html, type Html, type HtmlValue } from '../../../../pages/src';
import { handlerChannels } from '../../../../queue/src';
import { handlersPath, receiverHref } from '../view/links';
import { empty, link, live, type PageContent, type View } from '../view/view';
import { channelText, isolated, numberText } from '../view/words';
import { handlerTable } from './handler-table';

export interface HandlersFacts {
  readonly handlers: readonly HandlerView[];
  /** A part of the name that was asked for. */
  readonly name: string | undefined;
  /** The chosen event type, and those of all handlers. */
  readonly event: string | undefined;
  readonly events: readonly string[];
}

/** Handlers that other pages show. */
const mostInCard = 10;

const isUrgent = ({ severity, running, due }: HandlerView): boolean => severity !== 'ok' || running + due > 0;

/** Handlers with work get a place, but not a higher one, so that rows don't jump with each run. */
function firstOf(handlers: readonly HandlerView[]): HandlerView[] {
  const chosen = handlers.toSorted((a, b) => Number(isUrgent(b)) - Number(isUrgent(a))).slice(0, mostInCard);
  return handlers.filter((each) => chosen.includes(each));
}

/** All handlers, or those with a name or an event type. */
export function handlersPage(view: View, facts: HandlersFacts): PageContent {
  const { handlers, name, event } = facts;
  const isEmpty = handlers.length === 0 && (name ?? event) === undefined;
  const count =
    handlers.length === 1 ? '1 handler' : `${handlers.length === 0 ? 'No' : numberText(handlers.length)} handlers`;
  const title = [count, event !== undefined && `for ${eventText(event)}`, name && `with “${name}” in the name`]
    .filter(Boolean)
    .join(' ');
  return {
    title,
    nav: handlersPath,
    refresh: 5_000,
    main: html`${heading({
      title: isolated(title),
      details: [handlers.length > 0 && 'Those in trouble come first, then the active ones. Open one for its details.'],
      actions: !isEmpty && filter(view, facts),
    })}
    ${live('handler-table', isEmpty ? firstHandler : list(view, facts))}`,
  };
}

function list(view: View, { handlers, name, event }: HandlersFacts): Html {
  if (handlers.length === 0) {
    return card(
      { isFlush: true },
      empty(
        name ? 'No handler matches' : 'No handler runs on this event',
        link(view, handlersPath, 'Show all handlers'),
      ),
    );
  }
  const groups = handlerChannels
    .filter((channel) => handlers.some((each) => each.channel === channel))
    .map(
      (channel, nth) =>
        html`${nth > 0 && ' or '}${link(view, receiverHref({ channel, lane: null }), channelText(channel))}`,
    );
  return card(
    { isFlush: true },
    handlerTable(view, activeFirst(handlers)),
    (name ?? event) === undefined && html`<footer><span>Pause or retry ${groups} at once.</span></footer>`,
  );
}

const filter = (view: View, { name, event, events }: HandlersFacts): Html =>
  html`<form class="by-event" action="${view.root}${handlersPath}">
    <input type="search" name="name" value="${name}" placeholder="Name" aria-label="Name of the handler" />
    <label for="event">Runs on</label>
    <select id="event" name="event">
      <option value="">Any event</option>
      ${events.map((type) => html`<option value="${type}" ${type === event && html`selected`}>${eventText(type)}</option>`)}
    </select>
    <button>Filter</button>
  </form>`;

/** The first handlers, with a link to all. */
export const handlersCard = (view: View, handlers: readonly HandlerView[]): HtmlValue =>
  handlers.length > 0 &&
  card(
    {
      title: 'Handlers',
      beside: html`<a class="button slim" href="${view.root}${handlersPath}">All handlers</a>`,
      isFlush: true,
    },
    handlerTable(view, firstOf(activeFirst(handlers))),
    handlers.length > mostInCard &&
      html`<footer>These are ${mostInCard} of ${numberText(handlers.length)}: those in trouble, then the active ones.</footer>`,
  );

const example = `export const orderPaid = deliveryEvent<{ orderId: string }>('order_paid');

@DeliveryHandler(orderPaid, { name: 'loyalty' })
async addPoints({ orderId }: { orderId: string }) { … }`;

export const firstHandler = card(
  { title: 'Add the first handler' },
  html`<p>A handler is a method of a provider. It is listed here once its application has started.</p>
    <pre tabindex="0">${example}</pre>`,
);
