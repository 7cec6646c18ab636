import type { CatalogEntry, EndpointSummary } from 'nest-deliveries/webhooks';
import { card, heading, html, type Html, type HtmlValue, raw } from '../../../pages/src';
import { errorSummary, field, option } from './field';
import { endpointLink } from './names';
import { typeFields } from './type-fields';
import { button, form, hidden, type Page, type View } from './view';

/** What the customer has entered, correct or not. */
export interface EndpointInput {
  readonly url: string;
  readonly description: string;
  /** `*` for all. */
  readonly eventTypes: readonly string[];
  readonly ordered: boolean;
  /** One per line. */
  readonly headers: string;
  readonly perSecond: string;
  readonly secret: string;
}

export type EndpointField = Exclude<keyof EndpointInput, 'ordered'>;

export interface EndpointForm {
  readonly input: EndpointInput;
  readonly errors: Readonly<Partial<Record<EndpointField, HtmlValue>>>;
  readonly catalog: readonly CatalogEntry[];
}

/** @param id of the new endpoint, so that sending the form twice creates one */
export function newEndpointPage(view: View, id: string, given: EndpointForm): Page {
  const { t, root } = view;
  const title = t('addEndpoint');
  const fields = html`${hidden('id', id)}${fieldsOf(view, given, true)}${buttons(view, title, 'endpoints')}`;
  const above = html`<a href="${root}endpoints">${t('endpoints')}</a>`;
  return page(view, { title, above }, given, card({}, form(view, 'endpoints', fields)));
}

export function editEndpointPage(view: View, endpoint: EndpointSummary, given: EndpointForm): Page {
  const { t } = view;
  const path = `endpoints/${endpoint.id}`;
  const fields = html`${fieldsOf(view, given, false)}${buttons(view, t('save'), path)}`;
  const remove = html`<details>
    <summary class="bad">${t('removeEndpoint')}</summary>
    <p>${t('removeText')}</p>
    <div class="buttons">${button(view, `${path}/remove`, t('removeEndpoint'), 'danger')}</div>
  </details>`;
  const top = { title: t('editEndpoint'), above: endpointLink(view, endpoint) };
  return page(view, top, given, [card({}, form(view, path, fields)), card({}, remove)]);
}

function page({ t }: View, top: { title: Html; above: Html }, { errors }: EndpointForm, content: HtmlValue): Page {
  const summary = errorSummary(
    (Object.keys(labels) as EndpointField[]).map((name) => ({ name, label: t(labels[name]), error: errors[name] })),
  );
  return {
    title: top.title,
    nav: 'endpoints',
    status: summary ? 400 : 200,
    body: html`<div class="stack narrow">${heading(top)}${summary}${content}</div>`,
  };
}

const labels = {
  url: 'url',
  description: 'description',
  eventTypes: 'whichEvents',
  headers: 'headers',
  perSecond: 'perSecond',
  secret: 'ownSecret',
} as const satisfies Record<EndpointField, string>;

const buttons = ({ t, root }: View, label: Html, back: string): Html =>
  html`<div class="buttons">
    <button class="key">${label}</button><a class="button" href="${root}${back}">${t('cancel')}</a>
  </div>`;

/** For values that are no prose. */
const technical = raw('dir="ltr" autocomplete="off" autocapitalize="off" spellcheck="false"');

function fieldsOf(view: View, { input, errors, catalog }: EndpointForm, isNew: boolean): Html {
  const { t } = view;
  const isMore = Boolean(input.headers || input.perSecond || input.secret || errors.headers);
  const about = (name: EndpointField, hint?: HtmlValue) => ({
    name,
    label: [t(labels[name]), name !== 'url' && html` <small>${t('optional')}</small>`],
    hint,
    error: errors[name],
  });
  const line = (name: EndpointField, attributes: Html, hint?: HtmlValue): Html =>
    field(
      about(name, hint),
      (described) => html`<input id="${name}" name="${name}" value="${input[name]}" ${attributes}${described} />`,
    );
  const headers = field(
    about('headers', t('headersHint')),
    (described) =>
      html`<textarea id="headers" name="headers" rows="3" ${technical}${described}>
${input.headers}</textarea>`,
  );
  const ordered = { type: 'checkbox', name: 'ordered', value: 'on', isChecked: input.ordered } as const;
  // The URL is a text field: browsers would refuse spellings that the server accepts, and not name the cause.
  return html`
    ${line('url', html`inputmode="url" required ${technical}`, t('urlHint'))}
    ${line('description', html`maxlength="200" dir="auto"`)}
    ${typeFields(view, input.eventTypes, catalog, errors.eventTypes)}
    <div class="described">${option(ordered, t('inOrder'), t('inOrderHint'))}</div>
    <details ${isMore && raw('open')}>
      <summary>${t('more')}</summary>
      ${headers}${line('perSecond', html`inputmode="decimal" ${technical}`)}
      ${isNew && line('secret', technical, t(view.hasOwnSignature ? 'ownTextSecretHint' : 'ownSecretHint'))}
    </details>
  `;
}
