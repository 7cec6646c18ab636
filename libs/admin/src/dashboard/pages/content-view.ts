import { bodyView, html, type Html } from '../../../../pages/src';
import type { DeliveryDetail } from '../../../../operations/src';
import { inboxSenderOf } from '../../../../queue/src';
import { jsonExcerpt, maxExcerptChars } from '../view/json-excerpt';
import type { View } from '../view/view';
import { isAboutQueuedEmail, queuedEmailContent } from './queued-emails';

/** The size up to which a delivery's page shows its body. It is limited because each refresh fetches the page again. */
const maxShownBodyBytes = 2 * 1_024 * 1_024;

/** The labels of the viewer for a delivery's body. */
const bodyViewerLabels = { label: 'Content', raw: 'Raw', copy: 'Copy', copied: 'Copied', download: 'Download' };

/** Renders a delivery's body as it was sent or received, or else its payload. */
export function contentView({ canSeePayload, isCommand }: View, delivery: DeliveryDetail): Html {
  const { content, payload, body } = delivery;
  if (!canSeePayload) {
    return html`<p class="dim">
      You may not see the content. The application decides that with <code>canSeePayload</code>.
    </p>`;
  }
  if (isAboutQueuedEmail(delivery)) return queuedEmailContent(delivery);
  const bytes = body && Buffer.from(body.text, body.encoding);
  if (bytes && bytes.length <= maxShownBodyBytes) return bodyView(bytes, bodyViewerLabels, maxExcerptChars);
  const note = bytes
    ? html`The command <code>show --raw</code> prints the whole body.`
    : missingBodyNote(delivery, isCommand === true);
  return html`${note && html`<p class="dim">${note}</p>`}
    <pre tabindex="0" role="group" aria-label="Content">${jsonExcerpt(content ?? payload)}</pre>`;
}

/** Says why a webhook or a received message is shown without its body. Other deliveries never have one. */
function missingBodyNote({ body, destination }: DeliveryDetail, isCommand: boolean): string | false {
  const isReceived = inboxSenderOf(destination) !== undefined;
  if (isCommand && (body === null || isReceived)) {
    return 'This dashboard doesn’t have the application’s keys, so it can’t show the body. This is what the delivery stores:';
  }
  return body === null && 'The body was deleted, or this process has no key for it. This is what the delivery stores:';
}
