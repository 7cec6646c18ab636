import { excerpt, printable } from '../../../../options/src';
import { card, facts, html, type Html, type HtmlValue } from '../../../../pages/src';
import { type DeliveryDetail, emailEventTitle } from '../../../../operations/src';
import {
  addressSubject,
  emailHandlersChannel,
  eventDestination,
  isAddressSubject,
  isSkipReason,
  parseReactionType,
  queuedEmailHandler,
  queuedEmailType,
} from '../../../../queue/src';
import { dayMs } from '../../../../utils/src';
import type { Sentence } from '../view/clock';
import { jsonExcerpt } from '../view/json-excerpt';
import type { EmailRecipients } from '../../email-recipients';

/*
 * How pages show the emails of `EmailQueue` and their reactions. Their event types and the hash of their address say
 * nothing to an operator.
 */

/** How many addresses of one option, such as `bcc`, a page shows. */
const maxShownAddresses = 20;

/** A headline leaves out an expiry that is further away, because its dates have no year. */
const maxShownExpiryMs = 180 * dayMs;

/** The fields of a delivery or table row that get words here. */
interface NamedFields {
  readonly destination: string | null;
  readonly title?: string | null;
  readonly label?: string | undefined;
  readonly subject?: string | null;
  readonly customer?: string | null;
}

/** Whether a delivery sends a queued email. */
export const isQueuedEmail = ({ destination }: Pick<NamedFields, 'destination'>): boolean =>
  destination === eventDestination(queuedEmailHandler, queuedEmailType);

/** Whether a delivery's payload is that of a queued email, or contains it because the delivery is a reaction. */
export const isAboutQueuedEmail = ({ title }: Pick<NamedFields, 'title'>): boolean =>
  (parseReactionType(title ?? '')?.type ?? title) === queuedEmailType;

/** Puts an email's event type into words, and leaves out the hash of its address. Its group is no customer. */
export function withEmailNamed<T extends NamedFields>(delivery: T): T {
  const { subject, label } = delivery;
  const title = emailEventTitle(delivery.title, label) ?? delivery.title;
  const named = { ...delivery, title, subject: isAddressSubject(subject ?? '') ? null : subject };
  return isQueuedEmail(delivery) ? { ...named, customer: null } : named;
}

/**
 * Returns the subject that all emails to a delivery's address share. An email with `about` has it only in its payload,
 * which some users may not see.
 */
export function addressSubjectOf(delivery: DeliveryDetail): string | null {
  const subject = delivery.subject ?? '';
  if (isAddressSubject(subject)) return subject;
  const { toHash } = Object(delivery.payload) as { toHash?: unknown };
  return isQueuedEmail(delivery) && typeof toHash === 'string' ? addressSubject(toHash) : null;
}

/** Returns a headline that speaks of the email instead of its handler, or undefined if the usual one is as good. */
export function queuedEmailHeadline(delivery: DeliveryDetail, now: Date): Sentence | undefined {
  const { status, lastError, settledAt, inFlight } = delivery;
  if (!isQueuedEmail(delivery)) return undefined;
  if (status === 'succeeded' && lastError === null) {
    return ['The relay accepted this email', ...(settledAt ? [' at ', settledAt] : [])];
  }
  if (status === 'succeeded') return isSkipReason(lastError) ? ['This email was skipped'] : undefined;
  if (status === 'failed' && lastError === 'no_answer') return ['This email may not have been sent'];
  if (status === 'cancelled') return undefined;
  if (status === 'pending' && inFlight) return ['This email is being sent'];
  // Users who may not see the payload don't see the expiry either.
  const { expiresAtMs = Infinity } = Object(delivery.payload) as { expiresAtMs?: number };
  const untilExpiryMs = expiresAtMs - now.getTime();
  if (untilExpiryMs <= 0) return ['This email expired at ', new Date(expiresAtMs), ', and will not be sent'];
  const expiry = untilExpiryMs > maxShownExpiryMs ? [] : [', and expires at ', new Date(expiresAtMs)];
  return [status === 'failed' ? 'This email was not sent' : 'This email has not been sent yet', ...expiry];
}

/** Renders the recipients of a queued email, or the reason why they can't be read. */
export function recipientsCard({ to, cc, bcc, envelope, problem }: EmailRecipients): Html {
  const lists = Object.entries({ To: to, Cc: cc, Bcc: bcc, Envelope: envelope }).filter(([, list]) => list.length > 0);
  return card(
    { title: 'Recipients' },
    lists.length > 0
      ? facts(lists.map(([label, list]) => [label, addressLines(list)]))
      : html`<p class="dim">${problem ?? 'The email names no recipient.'}</p>`,
  );
}

function addressLines(addresses: readonly string[]): HtmlValue {
  const hiddenCount = addresses.length - maxShownAddresses;
  return [
    addresses.slice(0, maxShownAddresses).map((address) => html`<div><bdi>${printable(excerpt(address))}</bdi></div>`),
    hiddenCount > 0 && html`<div class="dim">and ${hiddenCount} more</div>`,
  ];
}

/** Renders what a queued email or its reaction stores in the clear, in place of its payload. */
export function queuedEmailContent(delivery: DeliveryDetail): Html {
  const withoutHash = (payload: unknown): object => {
    const { toHash: _hidden, ...shown } = Object(payload) as Record<string, unknown>;
    return shown;
  };
  const payload = Object(delivery.payload) as Record<string, unknown>;
  if (delivery.title !== queuedEmailType) {
    return jsonView({ ...payload, payload: withoutHash(payload['payload']) });
  }
  const note =
    delivery.status === 'succeeded' && delivery.channel === emailHandlersChannel
      ? 'The email was deleted when its delivery ended, because it may contain a secret link.'
      : 'The subject and the body are stored encrypted and are not shown, because they may contain a secret link.';
  const hasData = payload['data'] !== null && payload['data'] !== undefined;
  return html`<p class="dim">${note}${hasData && ' The application stored this data with the email:'}</p>
    ${hasData && jsonView(payload['data'])}`;
}

const jsonView = (value: unknown): Html =>
  html`<pre tabindex="0" role="group" aria-label="Content">${jsonExcerpt(value)}</pre>`;
