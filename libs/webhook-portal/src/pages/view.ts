import { randomUUID } from 'node:crypto';
import { card, html, type Html, type HtmlValue, type Tone } from '../../../pages/src';
import type { Formatters } from '../link/locale';
import type { Phrases, PlainPhraseName } from '../texts/phrases';

/** The context for rendering a page: the visitor's language, time zone and rights, and the portal's settings. */
export interface View {
  /** The application's name. */
  readonly name: string;
  /** Translates a text into the visitor's language. */
  readonly t: Phrases;
  readonly times: Formatters;
  /** Relative path to the first page, with a trailing slash. */
  readonly root: string;
  readonly canManage: boolean;
  /** Whether the visitor may manage endpoints, and the portal offers to add them. */
  readonly canAdd: boolean;
  /** Whether the format of new endpoints signs their requests, so that their secrets are any text. */
  readonly hasOwnSignature: boolean;
  /** How many days an endpoint may fail before it is disabled. */
  readonly disableAfterDays: number;
  /** The CSRF token for forms, if a cookie identifies the visitor. */
  readonly formToken?: string | undefined;
}

/** The content of a portal page, before the layout is put around it. */
export interface Page {
  readonly title: HtmlValue;
  /** The current entry of the navigation. */
  readonly nav?: 'endpoints' | 'messages' | 'events';
  readonly body: Html;
  /** Whether the navigation is hidden, because it leads nowhere after the link has expired. */
  readonly isOutside?: boolean;
  /** Whether the page has its own search field, instead of the one in the navigation. */
  readonly hasSearch?: boolean;
  /** Whether the page waits for a result. The browser then reloads it, or a script replaces its {@link live} parts. */
  readonly isWaiting?: boolean;
  /** The HTTP status of the response. Default: 200. */
  readonly status?: number;
}

/** Why a form was refused although its fields are right, and the HTTP status that says so. */
export interface Refusal {
  readonly text: Html;
  readonly status: number;
}

/** The redirect with which an action answers. Its target is relative to the first page. */
export interface Redirect {
  readonly goTo: string;
}

/** Renders a time in the visitor's zone. */
export const time = ({ times }: View, at: Date, kind: 'moment' | 'exact' = 'moment'): Html =>
  html`<time datetime="${at.toISOString()}" dir="auto">${times[kind](at)}</time>`;

/** Isolates a text of a customer or of the application, whose writing direction may differ from that of the page. */
export const isolatedText = (text: string): Html => html`<bdi>${text}</bdi>`;

export const code = (text: string): Html => html`<code>${text}</code>`;

/** Renders preformatted text that can be scrolled with the keyboard. */
export const codeBlock = (text: string): Html => html`<pre tabindex="0">${text}</pre>`;

/** Puts a separator between the parts that are shown. */
export const joined = (parts: readonly HtmlValue[], separator: HtmlValue = ', '): Html =>
  html`${parts.filter(Boolean).map((part, at) => [at > 0 && separator, part])}`;

export const hiddenField = (name: string, value: HtmlValue): Html =>
  html`<input type="hidden" name="${name}" value="${value}" />`;

/** Writes the values that aren't empty as a query with its question mark, or returns an empty text. */
export function querySuffix(values: object): string {
  const query = new URLSearchParams(Object.entries(values).filter(([, value]) => value));
  return query.size > 0 ? `?${query.toString()}` : '';
}

/** Renders a form that changes something. Its field `once` is an idempotency key, so that a double click acts once. */
export const form = ({ root, formToken }: View, action: string, content: Html): Html =>
  html`<form method="post" action="${root}${action}">
    ${formToken && hiddenField('token', formToken)}${hiddenField('once', randomUUID())}${content}
  </form>`;

/** A form with nothing but a button, and hidden fields. */
export const button = (view: View, action: string, label: HtmlValue, kind = '', fields?: Html): Html =>
  form(view, action, html`${fields}<button class="${kind}">${label}</button>`);

/** A part of the page that is replaced while the page waits for a result. */
export const live = (name: string, ...content: HtmlValue[]): Html =>
  html`<div class="stack" data-live="${name}">${content}</div>`;

/** A part of the page that is replaced while the page waits for a result, and whose changes screen readers announce. */
export const liveStatus = (name: string, ...content: HtmlValue[]): Html =>
  html`<div class="stack" data-live="${name}" role="status">${content}</div>`;

/** The color, headline and buttons of a notice. */
export interface Notice {
  readonly tone: Tone;
  readonly title: HtmlValue;
  readonly actions?: HtmlValue;
}

/** Renders a colored box that says what happened, with details and the buttons that deal with it. */
export const notice = ({ tone, title, actions }: Notice, ...details: HtmlValue[]): Html =>
  html`<div class="notice ${tone}">
    <div>
      <p><b>${title}</b></p>
      ${details}
    </div>
    ${actions && html`<div class="buttons">${actions}</div>`}
  </div>`;

/** Wraps a text in a paragraph, unless it is empty. */
export const paragraph = (text: HtmlValue): HtmlValue => text && html`<p>${text}</p>`;

/** Renders the card that is shown instead of an empty list. */
export const emptyState = (...content: HtmlValue[]): Html =>
  card({ isFlush: true }, html`<div class="empty">${content}</div>`);

/** Builds an error page with a title, an explanation and an HTTP status. */
export function problemPage({ t }: View, title: PlainPhraseName, text: HtmlValue, status: number): Page {
  return { title: t(title), status, body: emptyState(html`<h1>${t(title)}</h1>`, paragraph(text)) };
}
