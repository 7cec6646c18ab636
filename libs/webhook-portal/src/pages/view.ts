import { randomUUID } from 'node:crypto';
import { card, html, type Html, type HtmlValue, type Tone } from '../../../pages/src';
import type { Times } from '../link/locale';
import type { Phrases, PlainPhraseName } from '../texts/phrases';

/** What all pages need to know about the visitor. */
export interface View {
  /** The application's name. */
  readonly name: string;
  readonly t: Phrases;
  readonly times: Times;
  /** Relative path to the first page, with a trailing slash. */
  readonly root: string;
  readonly canManage: boolean;
  /** Whether the format of new endpoints signs their requests, so that their secrets are any text. */
  readonly hasOwnSignature: boolean;
  /** How many days an endpoint may fail before it is disabled. */
  readonly disableAfterDays: number;
  /** Protects forms where a cookie identifies the visitor. */
  readonly formToken?: string | undefined;
}

export interface Page {
  readonly title: HtmlValue;
  /** The current entry of the navigation. */
  readonly nav?: 'endpoints' | 'messages' | 'events';
  readonly body: Html;
  /** Hides the navigation, which leads nowhere after the link has ended. */
  readonly isOutside?: boolean;
  /** Whether the page has its own search field, instead of the one in the navigation. */
  readonly hasSearch?: boolean;
  /** Whether it waits for a result. The browser then loads it again, and a script replaces only its {@link live} parts. */
  readonly isWaiting?: boolean;
  /** Of the response. Default 200. */
  readonly status?: number;
}

/** Where a form sends the visitor, relative to the first page. */
export interface GoTo {
  readonly goTo: string;
}

/** A time in the visitor's zone. */
export const time = ({ times }: View, at: Date, kind: 'moment' | 'exact' = 'moment'): Html =>
  html`<time datetime="${at.toISOString()}" dir="auto">${times[kind](at)}</time>`;

/** Text of a customer or of the application, whose direction may differ from that of the page. */
export const given = (text: string): Html => html`<bdi>${text}</bdi>`;

export const code = (text: string): Html => html`<code>${text}</code>`;

export const block = (text: string): Html => html`<pre tabindex="0">${text}</pre>`;

/** Puts a separator between the parts that are shown. */
export const joined = (parts: readonly HtmlValue[], separator = ', '): Html =>
  html`${parts.filter(Boolean).map((part, at) => [at > 0 && separator, part])}`;

export const hidden = (name: string, value: HtmlValue): Html =>
  html`<input type="hidden" name="${name}" value="${value}" />`;

/** A form that changes something. Its field `once` is an idempotency key, so that a double click acts once. */
export const form = ({ root, formToken }: View, action: string, content: Html): Html =>
  html`<form method="post" action="${root}${action}">
    ${formToken && hidden('token', formToken)}${hidden('once', randomUUID())}${content}
  </form>`;

/** A form with nothing but a button. */
export const button = (view: View, action: string, label: HtmlValue, kind = ''): Html =>
  form(view, action, html`<button class="${kind}">${label}</button>`);

/** A part of the page that is replaced while the page waits for a result. */
export const live = (name: string, ...content: HtmlValue[]): Html =>
  html`<div class="stack" data-live="${name}">${content}</div>`;

/** The same for notices, which screen readers announce. */
export const news = (name: string, ...content: HtmlValue[]): Html =>
  html`<div class="stack" data-live="${name}" role="status">${content}</div>`;

export interface Notice {
  readonly tone: Tone;
  readonly title: HtmlValue;
  readonly actions?: HtmlValue;
}

/** What happened, its details, and what to do about it. */
export const notice = ({ tone, title, actions }: Notice, ...details: HtmlValue[]): Html =>
  html`<div class="notice ${tone}">
    <div>
      <p><b>${title}</b></p>
      ${details}
    </div>
    ${actions && html`<div class="buttons">${actions}</div>`}
  </div>`;

export const paragraph = (text: HtmlValue): HtmlValue => text && html`<p>${text}</p>`;

/** A card instead of an empty list. */
export const empty = (...content: HtmlValue[]): Html =>
  card({ isFlush: true }, html`<div class="empty">${content}</div>`);

/** A message instead of a page. */
export function problemPage({ t }: View, title: PlainPhraseName, text: HtmlValue, status: number): Page {
  return { title: t(title), status, body: empty(html`<h1>${t(title)}</h1>`, paragraph(text)) };
}
