// A secret is shown in the answer to its form, not after a redirect, so that it is in no URL and no cookie. A reload
// sends the form again.
import { dropsUnusedSecret } from '../../../utils/src';
import { WebhookStateError } from '../../../webhooks/src';
import { hasSingleSignature, rotatePage } from '../pages/rotate-page';
import { secretPage } from '../pages/secret-page';
import { type Redirect, type Page, time } from '../pages/view';
import { redirectToEndpoint } from './endpoint-actions';
import { read } from './read';
import { idempotencyOption, type Visit } from './visit';

export async function showRotatePage({ view, webhooks, query }: Visit, id: string): Promise<Page> {
  return rotatePage(view, await webhooks.forPortal.endpoint(id), query.has('revoked'));
}

/** Rotates an endpoint's secret and shows the new one. The old one stays valid for a day, or ends at once. */
export async function rotateSecret({ view, webhooks, form }: Visit, id: string): Promise<Page> {
  const { t } = view;
  const replaces = form.get('replaces') ?? '';
  const hasLeaked = read.choice(form.get('old') ?? 'keep', 'old', ['keep', 'end']) === 'end';
  const overlap = hasLeaked ? 0 : '1d';
  try {
    const options = { overlap, replaces, [dropsUnusedSecret]: true, ...idempotencyOption(form) } as const;
    const secrets = await webhooks.rotateSecret(id, options);
    const endpoint = await webhooks.forPortal.endpoint(id);
    const until = endpoint.oldSecretsExpireAt;
    const duringOverlap = hasSingleSignature(endpoint) ? 'oldSecretSignsUntil' : 'secretRotated';
    const aboutOld = until ? t(duringOverlap, { until: time(view, until) }) : t('secretEnded');
    return secretPage(view, { endpoint, secrets, aboutOld });
  } catch (error) {
    if (!(error instanceof WebhookStateError)) throw error;
    // The form was sent again much later, or from an old tab. Without an overlap, that fails only once its secret has ended.
    const endpoint = await webhooks.forPortal.endpoint(id);
    if (endpoint.secretId === replaces) {
      return rotatePage(view, endpoint, false, { text: t('tooManySecrets'), status: 409 });
    }
    return secretPage(view, {
      endpoint,
      secrets: {},
      aboutOld: t(hasLeaked ? 'secretEndedEarlier' : 'rotatedMeanwhile'),
    });
  }
}

/** Ends the secrets that the page has shown as earlier ones. The one that was current then may still be in use. */
export async function revokeOldSecrets({ webhooks, form }: Visit, id: string): Promise<Redirect> {
  await webhooks.forPortal.revokeSecretsBefore(id, form.get('current') ?? '');
  return redirectToEndpoint(id, '/rotate?revoked');
}
