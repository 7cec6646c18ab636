import { explain, type Line, type Situation } from 'nest-deliveries';
import { html, type Html } from '../../libs/pages/src';
import { orderSubject } from '../webhooks/event-types';
import { shopDocument } from './document';
import type { Receiver, ShopState } from './live';
import { orderPath } from './order/order-page';
import { onceField } from './sent-forms';
import { featuredStores, smallStores, tenantOf } from './stores';

/** The parts of the page that change, by the id of their element. */
function renderLiveParts({
  situation,
  orders,
  receivers,
  rush,
  unplaced,
  lastRush,
  complaint,
  databaseUrl,
}: ShopState): Record<string, Html> {
  const parts: Record<string, Html> = {
    situation: renderSituation(situation),
    acts: html`
      <button class="key" formaction="/shop/rush">Place ${formatCount(rush)} orders</button>
      <button formaction="/shop/orders">Place one order</button>
      ${outageButton('Hooli', receivers)} ${outageButton('Acme', receivers)}
      <a class="button" href="/admin/deliveries">Open the dashboard</a>
      ${lastRush !== undefined && html`<a class="button" href="/admin/deliveries/search?q=${lastRush}">Follow the rush</a>`}
      <a class="button" href="/shop/exports">Export the orders</a>
      <a class="button" href="/shop/reports">Schedule a report</a>
      <a class="button" href="/account">Try an account</a>
    `,
    unplaced: html`${unplaced > 0 && `${formatCount(unplaced)} wait to be placed`}`,
    database: html`DATABASE_URL=${databaseUrl}`,
    complaint: html`${
      complaint !== undefined &&
      html`<b>A customer writes:</b> “I paid for order ${orderLink(complaint)}, but never got an invoice.” Click the order to find out why.`
    }`,
    orders: html`${orders.map(
      ({ number, customer, item, points }) =>
        html`<li>
          <span><b title="${formatCount(points)} loyalty points">${customer}</b> orders ${item}</span> ${orderLink(number)}
        </li>`,
    )}`,
  };
  for (const { name, waiting, arrived, isDown } of receivers) {
    const waitingLabel = isDown
      ? html`<span class="bad">${formatCount(waiting)} waiting</span>`
      : html`<span>${formatCount(waiting)} waiting</span>`;
    parts[`waiting-${name}`] = html`${waiting > 0 && [renderWaitingDots(waiting), waitingLabel]}`;
    parts[`arrived-${name}`] = html`${formatCount(arrived)}`;
    parts[`manner-${name}`] = isDown ? html`<span class="bad">answers 503</span>` : html`${receiverCaption(name)}`;
  }
  return parts;
}

const orderLink = (number: number): Html => html`<a href="${orderPath(number)}">${orderSubject({ number })}</a>`;

/** Returns the caption that says how a receiver answers. */
function receiverCaption(name: Receiver['name']): string {
  if (name === 'Customers') return 'get emails';
  return name === 'Others' ? `${smallStores.length} stores; some always fail` : featuredStores[name].caption;
}

/** Renders the name of a receiver. The name of a store links to its portal. */
const receiverLabel = (name: Receiver['name']): Html =>
  name === 'Customers' || name === 'Others'
    ? html`${name}`
    : html`<a href="/shop/webhooks?store=${tenantOf(name)}">${name}</a>`;

/** Formats a line of the dashboard as text. Times are local, since only browsers on this machine see them. */
const formatLine = (line: Line): string =>
  line.map((part) => (part instanceof Date ? part.toLocaleTimeString('en-GB', { timeStyle: 'short' }) : part)).join('');

/** Renders the dashboard's summary of the situation. */
function renderSituation(situation: Situation): Html {
  const { headline, details } = explain(situation);
  const isCalm = situation.severity === 'ok' || situation.severity === 'note';
  return html`<b class="${isCalm ? '' : 'bad'}">${formatLine(headline)}</b> <p>${formatLine(details)}</p>`;
}

const formatCount = (count: number): string => count.toLocaleString('en');

/** Renders the button that breaks a store, or brings it back. */
const outageButton = (name: 'Hooli' | 'Acme', receivers: readonly Receiver[]): Html =>
  receivers.some((receiver) => receiver.name === name && receiver.isDown)
    ? html`<button name="bringBack" value="${name}">Bring ${name} back</button>`
    : html`<button name="breakDown" value="${name}">Break ${name}</button>`;

/** Draws dots for waiting messages. The number of dots grows with the square root of the number of messages. */
function renderWaitingDots(waiting: number): Html {
  const dots = Array.from({ length: Math.min(45, waiting, Math.ceil(Math.sqrt(waiting) * 1.5)) }, (_, dot) => dot);
  const columns = Math.ceil(dots.length / 3);
  return html`<svg width="${columns * 7}" height="21" aria-hidden="true">
    ${dots.map(
      (dot) => html`<circle cx="${(columns - Math.floor(dot / 3)) * 7 - 3.5}" cy="${17.5 - (dot % 3) * 7}" r="2.5" />`,
    )}
  </svg>`;
}

/** Returns the JSON with which an open page replaces its changing parts and animates deliveries. */
export function shopUpdate(state: ShopState): object {
  return {
    parts: Object.fromEntries(Object.entries(renderLiveParts(state)).map(([id, part]) => [id, String(part)])),
    receivers: state.receivers.map(({ name, arrived, failed }) => ({ name, arrived, failed })),
  };
}

export function shopPage(state: ShopState): string {
  const parts = renderLiveParts(state);
  return shopDocument({
    title: 'A shop',
    live: { script: '/shop/page.js', reloadSeconds: 3 },
    content: html`
        <h1>A simulated marketplace</h1>
        <p class="dim">
          Each payment arrives as a webhook and starts a handler, which saves the order in one
          transaction with an email to its customer and a webhook to its store. Click an order to follow it, or a store to open
          its portal. Some things here are broken on purpose, and the dashboard says:
        </p>
        <div id="situation">${parts.situation}</div>
        <p id="complaint">${parts.complaint}</p>
        <form method="post" action="/shop/partners">${onceField()}<div class="buttons" id="acts">${parts.acts}</div></form>
        <div class="floor">
          <section>
            <h2 class="split">Customers order <span id="unplaced">${parts.unplaced}</span></h2>
            <ol id="orders">
              ${parts.orders}
            </ol>
          </section>
          <section>
            <div class="heads">
              <h2>Deliveries on their way</h2>
              <h2>Received today</h2>
            </div>
            ${state.receivers.map(({ name }) => renderReceiver(name, parts))}
          </section>
        </div>
        <footer class="dim small">
          <p>
            Press Ctrl-C in the terminal while orders or deliveries are on their way, and start the shop again. None is lost: what waits for a store that fails stays in the queue.
          </p>
          <p>For <code>psql</code> and <code>npm run deliveries</code>: <code id="database">${parts.database}</code></p>
        </footer>
    `,
  });
}

/** Renders the row of one receiver. */
const renderReceiver = (name: Receiver['name'], parts: Record<string, Html>): Html => html`
  <div class="lane">
    <div class="track" id="track-${name}"></div>
    <div class="waiting" id="waiting-${name}">${parts[`waiting-${name}`]}</div>
    <div class="receiver">
      <b>${receiverLabel(name)}</b>
      <output id="arrived-${name}">${parts[`arrived-${name}`]}</output>
      <small id="manner-${name}">${parts[`manner-${name}`]}</small>
    </div>
  </div>
`;
