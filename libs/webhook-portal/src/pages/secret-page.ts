import { card, heading, html, type Html, type HtmlValue, raw } from '../../../pages/src';
import type { ShownSecrets, WebhookEndpoint } from '../../../webhooks/src';
import { hasSingleSignature, revokeButton } from './rotate-page';
import { verificationExamples } from './verification';
import { type Page, paragraph, type View } from './view';

/** The data that the page with an endpoint's new secret shows. */
export interface SecretView {
  readonly endpoint: WebhookEndpoint;
  /** The new secrets. Empty if the form was sent again much later. */
  readonly secrets: ShownSecrets;
  /** The state of the old secret. */
  readonly aboutOld?: HtmlValue;
}

/**
 * Builds the page that shows a new secret. The page is the response to the form itself, so the secret never appears in
 * a URL or a cookie.
 */
export function secretPage(view: View, { endpoint, secrets, aboutOld }: SecretView): Page {
  const { t, root, name } = view;
  const canSwitch = hasSingleSignature(endpoint) && endpoint.oldSecretsExpireAt !== undefined;
  const hasStandardSignature = secrets.secret !== undefined && endpoint.schemes.includes('standard');
  const buttons = html`<div class="buttons">
    <a class="button key" href="${root}endpoints/${endpoint.id}">${t('done')}</a>${canSwitch && revokeButton(view, endpoint)}
  </div>`;
  const known = Object.entries(secrets) as [keyof ShownSecrets, string][];
  const fields = known.map(([secretName, value]) => secretField(view, secretName, value, known.length > 1));
  const text =
    known.length > 0 ? html`<p id="once">${t('secretOnce')} ${aboutOld}</p>` : paragraph(aboutOld || t('secretShown'));
  const examples = Object.entries(verificationExamples).map(([language, code], at) =>
    verificationExample(language, code, at === 0),
  );
  const body = html`<div class="stack narrow">
    ${heading({ title: t('secret') })}${card({}, html`<div class="stack">${text}${fields}${buttons}</div>`)}
    ${hasStandardSignature && card({ title: t('verify') }, paragraph(t('verifyText', { name })), examples)}
  </div>`;
  return { title: t('secret'), nav: 'endpoints', body };
}

/**
 * Renders a read-only field with a secret, and the button that copies it.
 *
 * @param isLabelled whether the label is visible. With a single secret, the heading already names it
 */
const secretField = ({ t }: View, name: keyof ShownSecrets, value: string, isLabelled: boolean): Html =>
  html`<div class="field">
    <label for="${name}" ${!isLabelled && raw(' class="only-read"')}>${t(name)}</label>
    <div class="secret">
      <input id="${name}" aria-describedby="once" value="${value}" dir="ltr" readonly />
      <button type="button" data-copy="${name}" data-copied="${t('copied')}" hidden>${t('copy')}</button>
    </div>
  </div>`;

/** Renders the collapsible code that verifies a signature in one programming language. */
const verificationExample = (language: string, code: string, isOpen: boolean): Html =>
  html`<details name="language" ${isOpen && html` open`}>
    <summary>${language}</summary>
    <pre tabindex="0">${code}</pre>
  </details>`;
