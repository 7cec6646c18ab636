import { type Html, html, type HtmlValue } from '../html';

export interface Column {
  readonly label: string;
  /**
   * The layout of the column. On phones, each row becomes a block: `main` is its first line, with `status` beside it,
   * and the other cells follow below. `number` is aligned to the end and keeps its label on phones. `fit` doesn't wrap.
   * `control` is for a checkbox or a button, and hides its label.
   */
  readonly kind?: 'main' | 'status' | 'number' | 'fit' | 'control';
  /** Whether phones show the label before the value. */
  readonly isLabelled?: boolean;
}

export interface Row {
  /** One cell for each column. */
  readonly cells: readonly HtmlValue[];
  /** Attributes of the `tr` element. */
  readonly attributes?: Html;
}

/**
 * Renders a table that also fits phones. Put it in a flush card.
 *
 * @param label the name of the table for screen readers
 */
export const table = (label: string, columns: readonly Column[], rows: readonly Row[]): Html =>
  html`<table class="table" aria-label="${label}">
    <thead>
      <tr>
        ${columns.map(
          ({ label: text, kind }) =>
            html`<th scope="col" class="${kind}">${kind === 'control' ? html`<span class="only-read">${text}</span>` : text}</th>`,
        )}
      </tr>
    </thead>
    <tbody>
      ${rows.map(({ cells, attributes }) => html`<tr ${attributes}>${columns.map((column, at) => cell(column, cells[at]))}</tr>`)}
    </tbody>
  </table>`;

// Renders a table cell. It has no white space inside, so that `:empty` matches.
// prettier-ignore
const cell = ({ label, kind, isLabelled = kind === 'number' }: Column, content: HtmlValue): Html =>
  html`<td class="${kind}"${isLabelled && html` data-label="${label}"`}>${content}</td>`;
