import { type Html, html, type HtmlValue } from '../../../../pages/src';
import type { Clock, Sentence } from './clock';
import type { handlersPath } from './links';
import { numberText } from './text';

/** The result of an action, shown once at the top of the next page. */
export interface Notice {
  readonly tone: 'good' | 'warn' | 'bad' | 'plain';
  readonly text: Sentence;
}

/** The context in which a page is rendered: its URL, the CSRF token, and the user's rights and time zone. */
export interface View {
  /** Prefix of all links: the relative path to the root of the dashboard. */
  readonly root: string;
  /** The address of the page below the root, to which forms return. */
  readonly here: string;
  /** The CSRF token of forms. */
  readonly token: string;
  /** A UUID with the time at which the page is served. It reveals a form that is sent twice, or from an old tab. */
  readonly once?: string;
  /** When the page of a submitted form was served, by this machine's clock. Scripts that post send no such time. */
  readonly servedAtMs?: number | undefined;
  readonly clock: Clock;
  /** Whether the user may change anything. Otherwise pages have no forms. */
  readonly canAct: boolean;
  readonly canSeePayload: boolean;
  /** Whether the user came through the sign-in page. */
  readonly canSignOut: boolean;
  /** The option `environment`, such as `staging`. */
  readonly environment?: string | undefined;
  /** Whether the command `dashboard` serves the page. It has none of the application's keys. */
  readonly isCommand?: boolean;
  /** Whether all deliveries are for handlers. Pages then don't speak of channels, lanes and receivers. */
  readonly hasOnlyHandlers?: boolean;
  /** Whether an open page is fetching itself again, which replaces only its live parts. */
  readonly isRefresh?: boolean;
  readonly notice: Notice | undefined;
}

/** The content and settings of one page, without the document around it. */
export interface PageContent {
  readonly title: string;
  /** The link of the navigation bar that is marked as current. */
  readonly nav?: 'now' | typeof handlersPath | 'messages' | 'failures' | 'receivers' | 'processes' | 'log';
  /** Whether to leave out the navigation, for users who are not signed in. */
  readonly isBare?: boolean;
  /** The text of the search box. */
  readonly search?: string;
  /** How often the script asks for changes, in ms. Default: never. */
  readonly refresh?: number;
  /** Why the page has no data, such as `the database does not answer`. The script shows it on pages that are open. */
  readonly problem?: string;
  readonly main: Html;
}

/** The values of a form's hidden fields, by name. */
type Fields = Readonly<Record<string, string | number | Date | null | undefined>>;

/** Renders a form's hidden inputs, except those that have no value. */
export const hiddenInputs = (fields: Fields): Html[] =>
  Object.entries(fields)
    .filter(([, value]) => value !== null && value !== undefined && value !== '')
    .map(
      ([name, value]) =>
        html`<input
          type="hidden"
          name="${name}"
          value="${value instanceof Date ? value.toISOString() : (value as string)}"
        />`,
    );

/** Renders a form that posts to an action and returns to this page, or nothing for users who may not act. */
export const form = (view: View, action: string, fields: Fields, ...content: HtmlValue[]): Html | false =>
  view.canAct &&
  html`<form method="post" action="${view.root}${action}">
    ${hiddenInputs({ token: view.token, once: view.once, back: view.here, ...fields })}${content}
  </form>`;

/** One submit button of a drop-down menu. */
export interface Choice {
  readonly label: string;
  readonly value: string;
}

/** Renders a drop-down menu whose choices each submit its form. It works without scripts. */
export const menu = (
  view: View,
  { label, isKey, action, fields, explanation, name, choices }: MenuOptions,
): Html | false =>
  view.canAct &&
  html`<details class="menu" name="menu">
    <summary class="button${isKey === true && ' key'}">${label}</summary>
    <div class="choices">
      ${explanation !== undefined && html`<p>${explanation}</p>`}
      ${form(
        view,
        action,
        fields,
        choices.map((choice) => html`<button name="${name}" value="${choice.value}">${choice.label}</button>`),
      )}
    </div>
  </details>`;

interface MenuOptions {
  readonly label: string;
  /** Whether the menu is the main action of the page. */
  readonly isKey?: boolean;
  readonly action: string;
  readonly fields: Fields;
  readonly explanation?: HtmlValue;
  /** The field that the choices set. */
  readonly name: string;
  readonly choices: readonly Choice[];
}

/** Renders a link to a page of the dashboard. */
export const link = (view: View, href: string, text: HtmlValue): Html =>
  html`<a href="${view.root}${href}">${text}</a>`;

/** Wraps a part of the page that the script replaces at each refresh. The part may be empty at first. */
export const livePart = (name: string, content: HtmlValue): Html =>
  html`<div class="slot" data-live="${name}">${content}</div>`;

/** Renders the items of a list of rows. Those beyond `maxVisible` open with a click. */
export const foldedRows = (rows: readonly Html[], maxVisible: number): HtmlValue => [
  ...rows.slice(0, maxVisible),
  rows.length > maxVisible &&
    html`<li>
      <details>
        <summary>${numberText(rows.length - maxVisible)} more</summary>
        <ul class="rows">
          ${rows.slice(maxVisible)}
        </ul>
      </details>
    </li>`,
];

/** Renders the placeholder that says why a list is empty. */
export const emptyState = (title: string, text: HtmlValue): Html =>
  html`<div class="empty">
    <b>${title}</b>
    <p>${text}</p>
  </div>`;
