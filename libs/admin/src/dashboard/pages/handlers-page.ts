import { activeFirst, eventText, type HandlerView, type Situation } from '../../../../operations/src';
import { card, heading, html, type Html, type HtmlValue } from '../../../../pages/src';
import { handlerChannels } from '../../../../queue/src';
import { handlersPath, receiverHref, schedulesPath } from '../view/links';
import { emptyState, link, livePart, type PageContent, type View } from '../view/view';
import { channelText, bidiIsolated, numberText } from '../view/text';
import { handlerTable } from './handler-table';

/** The data of the page "Handlers". */
export interface HandlersFacts {
  readonly handlers: readonly HandlerView[];
  readonly situation: Situation;
  /** The text that the names of the listed handlers must contain. */
  readonly name: string | undefined;
  /** The event type by which the list is filtered. */
  readonly event: string | undefined;
  /** The event types of all handlers, which the filter offers. */
  readonly events: readonly string[];
  /** Whether the application has made schedules at run time. */
  readonly hasSchedules: boolean;
}

/** Maximum number of rows in the card of handlers that other pages show. */
const maxHandlersInCard = 10;

/** Whether a handler has a problem, or running or due deliveries. */
const isUrgent = ({ severity, running, due }: HandlerView): boolean => severity !== 'ok' || running + due > 0;

/**
 * Chooses the handlers for the card, preferring urgent ones. It keeps their order, so that rows don't jump with each
 * run.
 */
function chooseCardHandlers(handlers: readonly HandlerView[]): HandlerView[] {
  const urgentFirst = [...handlers.filter(isUrgent), ...handlers.filter((handler) => !isUrgent(handler))];
  const chosen = urgentFirst.slice(0, maxHandlersInCard);
  return handlers.filter((each) => chosen.includes(each));
}

/** Renders the page that lists all handlers, or those that match a name or an event type. */
export function handlersPage(view: View, facts: HandlersFacts): PageContent {
  const { handlers, name, event } = facts;
  const isEmpty = handlers.length === 0 && (name ?? event) === undefined;
  const number = handlers.length === 0 ? 'No' : numberText(handlers.length);
  const count = handlers.length === 1 ? '1 handler' : `${number} handlers`;
  const title = [count, event !== undefined && `for ${eventText(event)}`, name && `with “${name}” in the name`]
    .filter(Boolean)
    .join(' ');
  return {
    title,
    nav: handlersPath,
    refresh: 5_000,
    main: html`${heading({
      title: bidiIsolated(title),
      details: [handlers.length > 0 && 'Those in trouble come first, then the active ones. Open one for its details.'],
      actions: (!isEmpty || facts.hasSchedules) && [
        facts.hasSchedules && html`<a class="button" href="${view.root}${schedulesPath}">Schedules</a>`,
        handlerFilterForm(view, facts),
      ],
    })}
    ${livePart('handler-table', isEmpty ? firstHandlerCard : handlerListCard(view, facts))}`,
  };
}

function handlerListCard(view: View, { handlers, situation, name, event }: HandlersFacts): Html {
  if (handlers.length === 0) {
    return card(
      { isFlush: true },
      emptyState(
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
    handlerTable(view, activeFirst(handlers), situation),
    (name ?? event) === undefined && html`<footer><span>Pause or retry ${groups} at once.</span></footer>`,
  );
}

const handlerFilterForm = (view: View, { name, event, events }: HandlersFacts): Html =>
  html`<form class="by-event" action="${view.root}${handlersPath}">
    <input type="search" name="name" value="${name}" placeholder="Name" aria-label="Name of the handler" />
    <label for="event">Runs on</label>
    <select id="event" name="event">
      <option value="">Any event</option>
      ${events.map((type) => html`<option value="${type}" ${type === event && html`selected`}>${eventText(type)}</option>`)}
    </select>
    <button>Filter</button>
  </form>`;

/** Renders a card with the most relevant handlers and a link to all. */
export const handlersCard = (view: View, handlers: readonly HandlerView[], situation: Situation): HtmlValue =>
  handlers.length > 0 &&
  card(
    {
      title: 'Handlers',
      beside: html`<a class="button slim" href="${view.root}${handlersPath}">All handlers</a>`,
      isFlush: true,
    },
    handlerTable(view, chooseCardHandlers(activeFirst(handlers)), situation),
    handlers.length > maxHandlersInCard &&
      html`<footer>These are ${maxHandlersInCard} of ${numberText(handlers.length)}: those in trouble, then the active ones.</footer>`,
  );

const handlerCodeExample = `export const orderPaid = deliveryEvent<{ orderId: string }>('order_paid');

@DeliveryHandler(orderPaid, { name: 'loyalty' })
async addPoints({ orderId }: { orderId: string }) { … }`;

/** The card that shows how to write a handler, for an application that has none yet. */
export const firstHandlerCard = card(
  { title: 'Add the first handler' },
  html`<p>A handler is a method of a provider. It is listed here once its application has started.</p>
    <pre tabindex="0">${handlerCodeExample}</pre>`,
);
