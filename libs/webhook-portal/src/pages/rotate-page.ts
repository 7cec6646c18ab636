import { card, heading, html, type Html } from '../../../pages/src';
import { dayMs } from '../../../utils/src';
import type { WebhookEndpoint } from '../../../webhooks/src';
import { option, refusalAlert } from './field';
import { endpointLink } from './names';
import { button, form, hiddenField, notice, type Page, type Refusal, time, type View } from './view';

/**
 * Whether the endpoint's requests have a signature that only the old secret makes during an overlap. That holds for a
 * custom format and for `rullst-v1`, while Standard Webhooks signs with all valid secrets.
 */
export const hasSingleSignature = ({ schemes }: WebhookEndpoint): boolean =>
  schemes.length === 0 || schemes.includes('rullst-v1');

/**
 * How requests are signed until the overlap of a rotation ends. Undefined without an overlap.
 *
 * @param hasButton whether the text stands beside the button that ends the overlap
 */
export function overlapText(view: View, endpoint: WebhookEndpoint, hasButton = false): Html | undefined {
  const { oldSecretsExpireAt } = endpoint;
  const singleSignatureText = hasButton ? 'oldSecretSignsUntil' : 'oldSecretStillSigns';
  const text = hasSingleSignature(endpoint) ? singleSignatureText : 'oldSecretsUntil';
  return oldSecretsExpireAt && view.t(text, { until: time(view, oldSecretsExpireAt) });
}

/** The button that ends the overlap of a rotation. It names the current secret, which a later rotation may replace. */
export const revokeButton = (view: View, endpoint: WebhookEndpoint): Html =>
  button(
    view,
    `endpoints/${endpoint.id}/revoke`,
    view.t(hasSingleSignature(endpoint) ? 'switchSecretNow' : 'revokeOldSecrets'),
    'danger',
    hiddenField('current', endpoint.secretId),
  );

/**
 * Builds the page on which the visitor rotates an endpoint's secret, or revokes earlier ones.
 *
 * @param hasRevoked whether the visitor has just revoked them
 */
export function rotatePage(view: View, endpoint: WebhookEndpoint, hasRevoked: boolean, refusal?: Refusal): Page {
  const { t, root } = view;
  const { id, secretId, oldSecretsExpireAt } = endpoint;
  const path = `endpoints/${id}`;
  const choice = (value: string, label: Html, hint: Html): Html =>
    option({ type: 'radio', name: 'old', value, isChecked: value === 'keep' }, label, hint);
  // With a single signature, a further rotation doesn't prolong the overlap.
  const keepLabel =
    hasSingleSignature(endpoint) && oldSecretsExpireAt && oldSecretsExpireAt.getTime() < Date.now() + dayMs
      ? t('keepOldSecretUntil', { until: time(view, oldSecretsExpireAt) })
      : t('keepOldSecret');
  const keepHint = t(hasSingleSignature(endpoint) ? 'keepOldSigningHint' : 'keepOldSecretHint');
  const fields = html`${hiddenField('replaces', secretId)}
    <fieldset class="described">
      <legend>${t('whyRotate')}</legend>
      ${choice('keep', keepLabel, keepHint)}${choice('end', t('endOldSecret'), t('endOldSecretHint'))}
    </fieldset>
    <div class="buttons">
      <button class="key">${t('rotateSecret')}</button><a class="button" href="${root}${path}">${t('cancel')}</a>
    </div>`;
  const earlier = oldSecretsExpireAt
    ? notice({
        tone: 'plain',
        title: overlapText(view, endpoint, true),
        actions: revokeButton(view, endpoint),
      })
    : hasRevoked && notice({ tone: 'good', title: t('onlyCurrentSecret') });
  const body = html`<div class="stack narrow">
    ${heading({ above: endpointLink(view, endpoint), title: t('rotateSecret') })}${refusalAlert(refusal?.text)}${earlier}
    ${card({}, form(view, `${path}/rotate`, fields))}
  </div>`;
  return { title: t('rotateSecret'), nav: 'endpoints', body, status: refusal?.status ?? 200 };
}
