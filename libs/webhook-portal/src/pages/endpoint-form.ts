import { card, heading, html, type Html, type HtmlValue, raw } from '../../../pages/src';
import type { CatalogEntry, WebhookEndpoint } from '../../../webhooks/src';
import { errorSummary, field, option, refusalAlert } from './field';
import { endpointLink } from './names';
import { typeFields } from './type-fields';
import { button, form, hiddenField, type Page, type Refusal, type View } from './view';

/** The values of the endpoint form as the customer has entered them, valid or not. */
export interface EndpointInput {
  readonly url: string;
  readonly description: string;
  /** The chosen event types and patterns, or `['*']` for all. */
  readonly eventTypes: readonly string[];
  readonly ordered: boolean;
  /** The custom headers, one per line. */
  readonly headers: string;
  readonly perSecond: string;
  readonly secret: string;
}

/** The name of a field of the endpoint form that can have an error. */
export type EndpointField = Exclude<keyof EndpointInput, 'ordered'>;

/** The data that the endpoint form shows: entered values, their errors, and the event types to choose from. */
export interface EndpointForm {
  readonly input: EndpointInput;
  readonly errors: Readonly<Partial<Record<EndpointField, HtmlValue>>>;
  readonly refusal?: Refusal;
  readonly catalog: readonly CatalogEntry[];
}

/**
 * Builds the page that adds an endpoint.
 *
 * @param id the id of the new endpoint, so that sending the form twice creates only one
 */
export function newEndpointPage(view: View, id: string, formState: EndpointForm): Page {
  const { t, root } = view;
  const title = t('addEndpoint');
  const fields = html`${hiddenField('id', id)}${endpointFields(view, formState, true)}${submitButtons(view, title, 'endpoints')}`;
  const above = html`<a href="${root}endpoints">${t('endpoints')}</a>`;
  return formPage(view, { title, above }, formState, card({}, form(view, 'endpoints', fields)));
}

/**
 * Builds the page that edits an endpoint.
 *
 * @param stored the values that are saved now. The form sends them back, so that only the visitor's changes are saved
 */
export function editEndpointPage(
  view: View,
  endpoint: WebhookEndpoint,
  stored: EndpointInput,
  formState: EndpointForm,
): Page {
  const { t } = view;
  const path = `endpoints/${endpoint.id}`;
  const fields = html`${hiddenField('shown', JSON.stringify(stored))}${endpointFields(view, formState, false)}${submitButtons(view, t('save'), path)}`;
  const remove = html`<details>
    <summary class="bad">${t('removeEndpoint')}</summary>
    <p>${t('removeText')}</p>
    <div class="buttons">${button(view, `${path}/remove`, t('removeEndpoint'), 'danger')}</div>
  </details>`;
  const top = { title: t('editEndpoint'), above: endpointLink(view, endpoint) };
  return formPage(view, top, formState, [card({}, form(view, path, fields)), card({}, remove)]);
}

/** Wraps the endpoint form in a page with a heading and a summary of its errors. With errors, the status is 400. */
function formPage(
  { t }: View,
  top: { title: Html; above: Html },
  { errors, refusal }: EndpointForm,
  content: HtmlValue,
): Page {
  const summary = errorSummary(
    (Object.keys(fieldLabels) as EndpointField[]).map((name) => ({
      name,
      label: t(fieldLabels[name]),
      error: errors[name],
    })),
  );
  return {
    title: top.title,
    nav: 'endpoints',
    status: refusal?.status ?? (summary ? 400 : 200),
    body: html`<div class="stack narrow">${heading(top)}${summary}${refusalAlert(refusal?.text)}${content}</div>`,
  };
}

/** The key of the label of each field of the endpoint form. */
const fieldLabels = {
  url: 'url',
  description: 'description',
  eventTypes: 'whichEvents',
  headers: 'headers',
  perSecond: 'perSecond',
  secret: 'ownSecret',
} as const satisfies Record<EndpointField, string>;

/** Renders the submit button of a form, and the link that cancels it. */
const submitButtons = ({ t, root }: View, label: Html, back: string): Html =>
  html`<div class="buttons">
    <button class="key">${label}</button><a class="button" href="${root}${back}">${t('cancel')}</a>
  </div>`;

/** The attributes of input fields for technical values such as URLs: left to right, without spelling aids. */
const technicalInputAttributes = raw('dir="ltr" autocomplete="off" autocapitalize="off" spellcheck="false"');

/** Renders the fields of the endpoint form. A secret can only be entered for a new endpoint. */
function endpointFields(view: View, { input, errors, catalog }: EndpointForm, isNew: boolean): Html {
  const { t } = view;
  const hasAdvancedValues = Boolean(input.headers || input.perSecond || input.secret || errors.headers);
  const describeField = (name: EndpointField, hint?: HtmlValue) => ({
    name,
    label: [t(fieldLabels[name]), name !== 'url' && html` <small>${t('optional')}</small>`],
    hint,
    error: errors[name],
  });
  const textField = (name: EndpointField, attributes: Html, hint?: HtmlValue): Html =>
    field(
      describeField(name, hint),
      (described) => html`<input id="${name}" name="${name}" value="${input[name]}" ${attributes}${described} />`,
    );
  const headers = field(
    describeField('headers', t('headersHint')),
    (described) =>
      html`<textarea id="headers" name="headers" rows="3" ${technicalInputAttributes}${described}>
${input.headers}</textarea>`,
  );
  const ordered = { type: 'checkbox', name: 'ordered', value: 'on', isChecked: input.ordered } as const;
  // The URL is a text field: browsers would refuse spellings that the server accepts, and not name the cause.
  return html`
    ${textField('url', html`inputmode="url" required ${technicalInputAttributes}`, t('urlHint'))}
    ${textField('description', html`maxlength="200" dir="auto"`)}
    ${typeFields(view, input.eventTypes, catalog, errors.eventTypes)}
    <div class="described">${option(ordered, t('inOrder'), t('inOrderHint'))}</div>
    <details ${hasAdvancedValues && raw('open')}>
      <summary>${t('more')}</summary>
      ${headers}${textField('perSecond', html`inputmode="decimal" ${technicalInputAttributes}`)}
      ${isNew && textField('secret', technicalInputAttributes, t(view.hasOwnSignature ? 'ownTextSecretHint' : 'ownSecretHint'))}
    </details>
  `;
}
