import { html, type Html, type HtmlValue, raw } from '../../../pages/src';

/** The name of a form field, and the texts around its control. */
export interface Field {
  readonly name: string;
  readonly label: HtmlValue;
  readonly hint?: HtmlValue;
  readonly error?: HtmlValue;
}

/**
 * Renders a form field: its label, its control, and its error or hint.
 *
 * @param control renders the control, with the ARIA attributes that link it to the error or hint
 */
export function field({ name, label, hint, error }: Field, control: (described: Html) => Html): Html {
  const hintId = hint ? `${name}-hint` : '';
  const ids = error ? `${name}-error` : hintId;
  const described = html`${ids && html` aria-describedby="${ids}"`}${error && raw(' aria-invalid="true"')}`;
  return html`<div class="field">
    <label for="${name}">${label}</label>
    ${control(described)}${error && html`<p class="error" id="${name}-error">${error}</p>`}
    ${hint && !error && html`<p class="hint" id="${name}-hint">${hint}</p>`}
  </div>`;
}

/** The options of a `select` element. */
export type SelectOptions = (readonly [value: string, label: HtmlValue])[];

/** A field with a choice. It shows the chosen value even if that is unknown, because it may come from a URL. */
export function selectField(about: Field, known: SelectOptions, chosen: string): Html {
  const isOther = !known.some(([value]) => value === chosen);
  const options: SelectOptions = isOther ? [...known, [chosen, chosen]] : known;
  return field(
    about,
    (described) =>
      html`<select id="${about.name}" name="${about.name}" ${described}>
        ${options.map(([value, label]) => html`<option value="${value}" ${value === chosen && raw('selected')}>${label}</option>`)}
      </select>`,
  );
}

/** A field for a time. A wrong value gets a text field, because the browser would empty a field for dates. */
export const timeField = (about: Field, value: string): Html =>
  field(
    about,
    (described) =>
      html`<input id="${about.name}" name="${about.name}" type="${about.error ? 'text' : 'datetime-local'}" value="${value}" ${described} />`,
  );

/** The attributes of a radio button or a check box. */
export interface Option {
  readonly type: 'radio' | 'checkbox';
  readonly name: string;
  readonly value: string;
  readonly isChecked: boolean;
}

/** A radio button or a check box with its label. */
export const option = ({ type, name, value, isChecked }: Option, label: HtmlValue, hint?: HtmlValue): Html =>
  html`<label class="option"
    ><input type="${type}" name="${name}" value="${value}" ${isChecked && raw('checked')} /><span
      >${label} ${hint && html`<span class="hint">${hint}</span>`}</span
    ></label
  >`;

/** Lists the wrong fields above their form. The script moves the focus there. */
export function errorSummary(fields: readonly Field[]): Html | false {
  const wrong = fields.filter(({ error }) => error);
  return (
    wrong.length > 0 &&
    html`<div class="notice bad" role="alert" tabindex="-1">
      <div>${wrong.map(({ name, label, error }) => html`<p><a href="#${name}">${label}</a>: ${error}</p>`)}</div>
    </div>`
  );
}

/** Says above a form why it was refused, if no field is at fault. The script moves the focus there. */
export const refusalAlert = (text: HtmlValue): HtmlValue =>
  text && html`<div class="notice bad" role="alert" tabindex="-1"><div><p>${text}</p></div></div>`;
