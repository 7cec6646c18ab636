import { eventText, type HandlerView } from '../../../../operations/src';
import { card, heading, html, type Html, type HtmlValue } from '../../../../pages/src';
import { handlerChannels } from '../../../../queue/src';
import { handlersPath, receiverHref } from '../view/links';
import { empty, link, live, type PageContent, type View } from '../view/view';
import { channelText, isolated, numberText } from '../view/words';
import { handlerTable } from './handler-table';

export interface HandlersFacts {
  readonly handlers: readonly HandlerView[];
  /** The chosen event type, and those of all handlers. */
  readonly event: string | undefined;
  readonly events: readonly string[];
}

/** Handlers that other pages show. */
const mostInCard = 10;

/** All handlers, or those of one event type. */
export function handlersPage(view: View, facts: HandlersFacts): PageContent {
  const { handlers, event, events } = facts;
  const count =
    handlers.length === 1 ? '1 handler' : `${handlers.length === 0 ? 'No' : numberText(handlers.length)} handlers`;
  const title = event === undefined ? count : `${count} for ${eventText(event)}`;
  return {
    title,
    nav: handlersPath,
    refresh: 5_000,
    main: html`${heading({
      title: isolated(title),
      details: [
        handlers.length > 0 && 'Those in trouble come first. Open one for its settings, processes and latest runs.',
      ],
      actions: events.length > 0 && eventFilter(view, facts),
    })}
    ${live('handler-table', handlers.length === 0 && event === undefined ? firstHandler : list(view, facts))}`,
  };
}

function list(view: View, { handlers, event }: HandlersFacts): Html {
  if (handlers.length === 0)
    return card(
      { isFlush: true },
      empty('No handler runs on this event', link(view, handlersPath, 'Show all handlers')),
    );
  const groups = handlerChannels
    .filter((name) => handlers.some(({ channel }) => channel === name))
    .map(
      (channel, nth) =>
        html`${nth > 0 && ' or '}${link(view, receiverHref({ channel, lane: null }), channelText(channel))}`,
    );
  return card(
    { isFlush: true },
    handlerTable(view, handlers),
    event === undefined && html`<footer><span>Pause or retry ${groups} at once.</span></footer>`,
  );
}

const eventFilter = (view: View, { event, events }: HandlersFacts): Html =>
  html`<form class="by-event" action="${view.root}${handlersPath}">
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
    handlerTable(view, handlers.slice(0, mostInCard)),
    handlers.length > mostInCard &&
      html`<footer>These are the first ${mostInCard} of ${numberText(handlers.length)}.</footer>`,
  );

const example = `export const orderPaid = deliveryEvent<{ orderId: string }>('order_paid');

@DeliveryHandler(orderPaid, { name: 'loyalty' })
async addPoints({ orderId }: { orderId: string }) { … }`;

export const firstHandler = card(
  { title: 'Add the first handler' },
  html`<p>A handler is a method of a provider. It is listed here once its application has started.</p>
    <pre tabindex="0">${example}</pre>`,
);
