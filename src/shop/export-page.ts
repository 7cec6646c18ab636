import type { DeliverySummary } from 'nest-deliveries';
import { badge, html, type Html } from '../../libs/pages/src';
import { shopDocument } from './document';
import type { ExportJob } from './order-export';
import { onceField } from './sent-forms';

export const exportPath = (eventId: string): string => `/shop/exports/${encodeURIComponent(eventId)}`;

interface ExportView {
  /** The URL path of the export's page. */
  readonly path: string;
  readonly job: ExportJob;
}

function statusText({ status, state, error, output, payload }: ExportJob): string {
  const exported = (output?.exported ?? 0).toLocaleString('en');
  if (status === 'succeeded') return `${exported} orders are exported.`;
  if (status === 'cancelled') return `Cancelled after ${exported} orders.`;
  if (status === 'failed') return `The export has failed (${error}).`;
  const count = `${exported} of ${payload.total.toLocaleString('en')} orders`;
  return state === 'running' ? `Exporting: ${count}` : `Waiting for a worker: ${count}`;
}

function renderButtons({ path, job: { id, status } }: ExportView): Html {
  return html`${status === 'succeeded' && html`<a class="button key" href="${path}/orders.jsonl">Download</a>`}
    ${status === 'pending' ? html`<button class="danger" formaction="${path}/cancel">Cancel</button>` : html`<button>Export again</button>`}
    <a class="button" href="/admin/deliveries/messages/${id}">See it in the dashboard</a>
    <a class="button" href="/shop/exports">All exports</a>`;
}

/** Returns the JSON with which an open page updates its progress bar, text and buttons. */
export const exportUpdate = (view: ExportView): object => ({
  isPending: view.job.status === 'pending',
  percent: view.job.output?.percent ?? 0,
  text: statusText(view.job),
  buttons: String(renderButtons(view)),
});

const introduction = html`<h1>Export all orders</h1>
  <p class="dim">
    A handler writes the file in parts, and reports its progress with <code>setOutput</code>. This page reads it with
    <code>waitFor</code>. If the shop crashes, the export continues at its last part after the next start.
  </p>`;

const exportForm = (buttons: Html): Html =>
  html`<form method="post" action="/shop/exports">${onceField()}<div class="buttons" id="buttons">${buttons}</div></form>`;

/** Renders the page of one export. */
export const exportPage = (view: ExportView): string =>
  shopDocument({
    title: 'Export',
    ...(view.job.status === 'pending' && { live: { script: '/shop/exports/page.js', reloadSeconds: 2 } }),
    content: html`${introduction}
      <progress id="progress" value="${view.job.output?.percent ?? 0}" max="100" aria-label="Progress"></progress>
      <p id="text">${statusText(view.job)}</p>
      ${exportForm(renderButtons(view))}`,
  });

const statusBadges = {
  pending: badge('info', 'Not finished'),
  succeeded: badge('good', 'Finished'),
  failed: badge('bad', 'Failed'),
  cancelled: badge('plain', 'Cancelled'),
} as const;

/** Renders the page that starts an export, and lists the newest ones. */
export function exportsPage(exports: readonly DeliverySummary[]): string {
  const rows = exports.map(({ eventId, createdAt, status }) => {
    const time = createdAt.toLocaleString('en-GB', { dateStyle: 'medium', timeStyle: 'medium' });
    return html`<li><a href="${exportPath(eventId)}">Export of ${time}</a> ${statusBadges[status]}</li>`;
  });
  return shopDocument({
    title: 'Exports',
    content: html`${introduction} ${exportForm(html`<button class="key">Start the export</button>`)}
    ${rows.length > 0 && html`<section id="exports"><h2>The newest exports</h2><ol>${rows}</ol></section>`}`,
  });
}

/** The script of the export's page. It polls the status until the export has ended. The buttons only change then. */
export const exportScript = `
const element = (id) => document.getElementById(id);

async function follow() {
  const answer = await fetch(location.pathname + '/status').catch(() => undefined);
  if (answer?.status === 404) return location.reload();
  if (!answer?.ok) {
    element('text').textContent = 'The shop does not answer. The export continues when it runs again.';
    return setTimeout(follow, 1000);
  }
  const { isPending, percent, text, buttons } = await answer.json();
  element('progress').value = percent;
  element('text').textContent = text;
  if (isPending) setTimeout(follow, 50);
  else showLive('buttons', buttons);
}

follow();
`;
