import type { MessageDelivery } from 'nest-deliveries';
import { badge, html, type Html, type HtmlValue } from '../../../libs/pages/src';
import { orderSubject } from '../../webhooks/event-types';
import { shopDocument } from '../document';
import type { OrderState } from './order-states';

export const orderPath = (number: number): string => `/shop/orders/${number}`;

/** One thing that an order causes. */
interface Effect {
  readonly title: string;
  readonly delivery: MessageDelivery | undefined;
  /** The word for its success. */
  readonly done: string;
  /** What the page says after its success. */
  readonly result: HtmlValue;
  /** Why it waits, if the shop knows more than its delivery. */
  readonly obstacle?: HtmlValue;
}

function effectsOf(order: OrderState): Effect[] {
  const { number, customer, points, writtenInvoice, isStoreDown } = order;
  const invoiceText = writtenInvoice && `${writtenInvoice.item}, including ${writtenInvoice.taxPercent} % tax`;
  return [
    {
      title: 'Email',
      delivery: order.email,
      done: 'Sent',
      result: html`<a href="/shop/mail?q=${orderSubject({ number })}">Find it in the mailbox</a>`,
    },
    {
      title: 'Invoice',
      delivery: order.invoice,
      done: 'Written',
      result: invoiceText && `Invoice ${number}: ${invoiceText}.`,
    },
    {
      title: 'Loyalty points',
      delivery: order.loyalty,
      done: 'Added',
      result: `${customer} now has ${points.toLocaleString('en')} points.`,
    },
    ...order.webhooks.map((delivery) => ({
      title: `Webhook to ${delivery.receiver.name}`,
      delivery,
      done: 'Arrived',
      result: 'The store has accepted it.',
      obstacle:
        isStoreDown &&
        html`The store is down, and answers 503. The webhook is safe, and arrives when you <a href="/">bring the store back</a>.`,
    })),
  ];
}

/** Returns the badge and the text for the state of an effect. */
function describeEffect({ delivery, done, result, obstacle }: Effect): { status: Html; text: HtmlValue } {
  if (!delivery) return { status: badge('plain', 'Unknown'), text: 'The shop keeps no record of it for older orders.' };
  const { id, status, inFlight, lastError, nextAttemptAt } = delivery;
  const details = html`<a href="/admin/deliveries/messages/${id}">See it in the dashboard</a>`;
  if (status === 'succeeded') return { status: badge('good', done), text: result };
  if (status === 'cancelled') return { status: badge('plain', 'Cancelled'), text: details };
  if (status === 'failed') {
    return { status: badge('bad', 'Failed'), text: html`It has failed with ${lastError}. ${details}` };
  }
  if (obstacle) return { status: badge('warn', 'Waiting'), text: obstacle };
  if (inFlight) return { status: badge('info', 'Running'), text: 'An attempt is under way.' };
  if (lastError === null) {
    return { status: badge('info', 'Waiting'), text: html`Its first attempt is still to come. ${details}` };
  }
  const next = nextAttemptAt && ` The next one is at ${nextAttemptAt.toLocaleTimeString('en-GB')}.`;
  return {
    status: badge('warn', 'Waiting'),
    text: html`The last attempt has failed with ${lastError}.${next} ${details}`,
  };
}

function renderEffect(effect: Effect, index: number): Html {
  const { status, text } = describeEffect(effect);
  return html`<li id="effect-${index}" data-live>
    <header><h2>${effect.title}</h2> ${status}</header>
    <p>${text}</p>
  </li>`;
}

/** Renders an order with its email, invoice, points and webhooks. */
export function orderPage(order: OrderState): string {
  const { customer, item, store } = order;
  const subject = orderSubject(order);
  return shopDocument({
    title: subject,
    live: { script: '/shop/orders/page.js', reloadSeconds: 3 },
    content: html`<h1>The order ${subject}</h1>
      <p class="dim">
        ${customer} has ordered ${item}${store !== null && ` from ${store}`}. One transaction saved the order together
        with these deliveries.
      </p>
      <ol class="effects" aria-live="polite">${effectsOf(order).map(renderEffect)}</ol>
      <div class="buttons">
        <a class="button key" href="/">Back to the shop</a>
        <a class="button" href="/admin/deliveries/search?q=${subject}">See its story in the dashboard</a>
      </div>`,
  });
}

/** The script of an order's page, which keeps the states of its deliveries up to date. */
export const orderScript = `
async function refresh() {
  const response = document.hidden ? undefined : await fetch(location.pathname).catch(() => undefined);
  const latest = response?.ok && new DOMParser().parseFromString(await response.text(), 'text/html');
  for (const { id, innerHTML } of latest ? latest.querySelectorAll('[data-live]') : []) showLive(id, innerHTML);
  setTimeout(refresh, 700);
}

refresh();
`;
