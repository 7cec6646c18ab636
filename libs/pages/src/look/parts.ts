import { type Html, html, type HtmlValue } from '../html';

/** The color of a status. `info` has the accent color, and `plain` is gray. */
export type Tone = 'good' | 'warn' | 'bad' | 'info' | 'plain';

/** Whether a value renders as something other than an empty text. */
const isShown = (value: HtmlValue): boolean => value !== undefined && value !== null && value !== false && value !== '';

/** Renders a status in one or two words, as a colored label. */
export const badge = (tone: Tone, text: HtmlValue): Html => html`<span class="badge ${tone}">${text}</span>`;

/** The parts of the heading at the top of a page. */
export interface Heading {
  /** Where the page belongs, such as a link to its list. */
  readonly above?: HtmlValue;
  readonly title: HtmlValue;
  readonly badge?: HtmlValue;
  /** The lines below the title, one paragraph each. */
  readonly details?: readonly HtmlValue[];
  readonly actions?: HtmlValue;
  /** Whether text and actions are marked with `data-live`, so that a script can refresh each separately. */
  readonly isLive?: boolean;
}

/** The top of a page: a short headline, details below it, and the actions beside it. */
export const heading = ({ above, title, badge: status, details = [], actions, isLive = false }: Heading): Html =>
  html`<div class="heading">
    <div ${isLive && html`data-live="heading"`}>
      ${isShown(above) && html`<div class="above">${above}</div>`}
      <div class="title">
        <h1>${title}</h1>
        ${status}
      </div>
      ${details.filter(isShown).map((detail) => html`<p>${detail}</p>`)}
    </div>
    ${(isLive || isShown(actions)) && html`<div class="buttons" ${isLive && html`data-live="actions"`}>${actions}</div>`}
  </div>`;

/** The header and the padding of a card. */
export interface Card {
  readonly title?: HtmlValue;
  /** The content opposite the title, such as tabs or a button. */
  readonly beside?: HtmlValue;
  /** Whether the content reaches the edges, as tables do. */
  readonly isFlush?: boolean;
}

/** Renders a bordered section of a page, with an optional header. */
export const card = ({ title, beside, isFlush }: Card, ...content: HtmlValue[]): Html =>
  html`<section class="card${isFlush === true && ' flush'}">
    ${(isShown(title) || isShown(beside)) && html`<header>${isShown(title) && html`<h2>${title}</h2>`}${beside}</header>`}
    ${content}
  </section>`;

/** One key figure in the row that {@link stats} renders. */
export interface Stat {
  readonly label: HtmlValue;
  readonly value: HtmlValue;
  readonly note?: HtmlValue;
  readonly href?: string;
  readonly tone?: Tone;
}

/** A row of key figures. */
export const stats = (figures: readonly Stat[]): Html =>
  html`<dl class="card stats">
    ${figures.map(
      ({ label, value, note, href, tone }) =>
        html`<div>
          <dt>${label}</dt>
          <dd class="${tone}">${href === undefined ? value : html`<a href="${href}">${value}</a>`}</dd>
          ${isShown(note) && html`<dd>${note}</dd>`}
        </div>`,
    )}
  </dl>`;

/** A label and its value in the list that {@link facts} renders. */
export type Fact = readonly [label: HtmlValue, value: HtmlValue];

/** Renders a list of labels with their values. Labels without a value are left out. */
export const facts = (all: readonly Fact[]): Html =>
  html`<dl class="facts">
    ${all
      .filter(([, value]) => isShown(value))
      .map(
        ([label, value]) =>
          html`<dt>${label}</dt>
            <dd>${value}</dd>`,
      )}
  </dl>`;

export interface Tab {
  readonly label: HtmlValue;
  readonly href: string;
  readonly isCurrent: boolean;
}

/** Links that switch between views of the same data. */
export const tabs = (label: string, all: readonly Tab[]): Html =>
  html`<nav class="tabs" aria-label="${label}">
    ${all.map((tab) => html`<a href="${tab.href}" ${tab.isCurrent && html`aria-current="true"`}>${tab.label}</a>`)}
  </nav>`;
