// Each form has an idempotency key, so a double click acts once and both answers show the secret. The key expires; the
// id of a new endpoint and that of the old secret then keep a reload from acting again.
//
// A form carries what its page has shown, such as the old values or the time of a list, and acts only on that.
import { v7 as uuidv7 } from 'uuid';
import { parseBoolean, matchChoice, parseUuid } from '../../../options/src';
import { type NewEndpoint, type TenantWebhooks, WebhookNotFoundError, WebhookStateError } from '../../../webhooks/src';
import { editEndpointPage, newEndpointPage } from '../pages/endpoint-form';
import { endpointPage, type EndpointView } from '../pages/endpoint-page';
import { endpointsPage } from '../pages/endpoints-page';
import { secretPage } from '../pages/secret-page';
import { periods } from '../pages/statistics';
import type { Redirect, Page } from '../pages/view';
import { changedSettings, mergeEdits, shownInput } from './endpoint-edits';
import { enteredInput, toEndpointSettings, storedInput, withErrors } from './endpoint-input';
import { maxPendingMs, waitForManualAttempt } from './manual-attempts';
import { read } from './read';
import { idempotencyOption, type Visit } from './visit';

export async function showEndpoints({ view, webhooks, maxEndpoints, query }: Visit): Promise<Page> {
  const { items, next } = await webhooks.endpoints(query.get('after') || undefined);
  return endpointsPage(view, { endpoints: items, limit: maxEndpoints, next });
}

/** Shows the form for a new endpoint, with the event types that the query preselects. */
export function newEndpoint({ view, catalog, query }: Visit): Page {
  const known = catalog.map(({ type }) => type);
  const types = query
    .getAll('type')
    .filter(Boolean)
    .map((type) => matchChoice(type, known) ?? type);
  // Other fields are not taken from the address: a link could fill in a foreign URL and a known secret.
  const input = { ...enteredInput(new URLSearchParams()), eventTypes: types.length > 0 ? types : ['*'] };
  return newEndpointPage(view, uuidv7(), { input, errors: {}, catalog });
}

/** Creates an endpoint and shows its secret, or shows the form again with its errors. */
export async function createEndpoint({ view, webhooks, catalog, form, maxEndpoints }: Visit): Promise<Page> {
  const input = enteredInput(form);
  const id = form.get('id') ?? uuidv7();
  try {
    const { description, perSecond, headers, ...settings } = toEndpointSettings(input);
    const { endpoint, secrets } = await webhooks.create({
      id,
      ...idempotencyOption(form),
      ...settings,
      // A new endpoint has no values to keep, which the API checks.
      headers: headers as NonNullable<NewEndpoint['headers']>,
      ...(description !== null && { description }),
      ...(perSecond !== null && { perSecond }),
      ...(input.secret && { secret: input.secret }),
    });
    return secretPage(view, { endpoint, secrets });
  } catch (error) {
    if (!(error instanceof WebhookStateError)) {
      return newEndpointPage(view, id, { ...withErrors(view, input, error), catalog });
    }
    const isFull = (await webhooks.forPortal.endpoints()).length >= maxEndpoints;
    const text = isFull ? view.t('limitReached', { count: maxEndpoints }) : view.t('addedBefore');
    return newEndpointPage(view, uuidv7(), { input, errors: {}, refusal: { text, status: 409 }, catalog });
  }
}

export async function showEndpoint({ view, webhooks, catalog, query }: Visit, enteredId: string): Promise<Page> {
  const onlyFailed = query.has('failed') && parseBoolean(query.get('failed')) !== false;
  const period = read.choice(query.get('period') || '24h', 'period', periods);
  const before = query.get('before');
  const sent = query.get('sent');
  // What the page waits for is read first, so that on its last reload the other data is at least as new.
  const test = sent ? await findTestResult(webhooks, sent) : undefined;
  const recovery = await webhooks.recovery(enteredId);
  const endpoint = await webhooks.endpoint(enteredId);
  const { id } = endpoint;
  return endpointPage(view, {
    endpoint,
    attempts: await webhooks.attempts(id, { failed: onlyFailed, ...(before && { before }) }),
    onlyFailed,
    isOlder: Boolean(before),
    catalog,
    test: test?.endpointId === id ? test.result : undefined,
    recovery,
    unsubscribed: query.has('unsubscribed') ? await webhooks.forPortal.countUnsubscribed(id) : 0,
    period,
    statistics: await webhooks.statistics(id, { period }),
    blocking: endpoint.ordered ? await webhooks.messages({ endpoint: id, state: 'blocking' }) : undefined,
  });
}

/** Returns the endpoint and the result of a test message, or undefined if the message no longer exists. */
async function findTestResult(
  webhooks: TenantWebhooks,
  messageId: string,
): Promise<{ readonly endpointId: string; readonly result: EndpointView['test'] } | undefined> {
  try {
    const { createdAt, endpoints } = await webhooks.message(messageId);
    const [at] = endpoints;
    const attempt = at?.attempts.find(({ manual, reason }) => manual && reason !== 'interrupted');
    // Other interruptions are repeated. A test ends like this only if the application's format fails.
    if (at && !attempt && at.state === 'failed' && at.attempts.length > 0) {
      return { endpointId: at.endpointId, result: 'interrupted' };
    }
    const isPending = at?.state !== 'not_sent' && Date.now() - createdAt.getTime() < maxPendingMs;
    return at && { endpointId: at.endpointId, result: attempt ?? (isPending ? 'pending' : 'not_sent') };
  } catch (error) {
    if (error instanceof WebhookNotFoundError) return undefined;
    throw error;
  }
}

export async function editEndpoint({ view, webhooks, catalog }: Visit, id: string): Promise<Page> {
  const endpoint = await webhooks.forPortal.endpoint(id);
  const stored = storedInput(endpoint);
  return editEndpointPage(view, endpoint, stored, { input: stored, errors: {}, catalog });
}

/** Saves what the visitor has changed in the form, and keeps what others have saved since it was opened. */
export async function updateEndpoint({ view, webhooks, catalog, form }: Visit, id: string): Promise<Page | Redirect> {
  const endpoint = await webhooks.forPortal.endpoint(id);
  const stored = storedInput(endpoint);
  const input = mergeEdits(shownInput(form) ?? stored, enteredInput(form), stored);
  try {
    const changes = changedSettings(stored, input);
    await webhooks.update(id, changes);
    return redirectToEndpoint(id, Array.isArray(changes.eventTypes) ? '?unsubscribed' : '');
  } catch (error) {
    return editEndpointPage(view, endpoint, stored, { ...withErrors(view, input, error), catalog });
  }
}

export async function removeEndpoint({ webhooks, form }: Visit, id: string): Promise<Redirect> {
  try {
    await webhooks.remove(id);
  } catch (error) {
    // The first click of a double click has removed it.
    if (!(error instanceof WebhookNotFoundError && form.has('once'))) throw error;
  }
  return { goTo: 'endpoints' };
}

export async function disableEndpoint({ webhooks }: Visit, id: string): Promise<Redirect> {
  await webhooks.disable(id);
  return redirectToEndpoint(id);
}

/** Enables an endpoint, and redirects to it, or to the message from whose page the form came. */
export async function enableEndpoint({ webhooks, form }: Visit, id: string): Promise<Redirect> {
  // Enabling counts as a repair, so a second click would end the warning of an endpoint that is failing again.
  if ((await webhooks.forPortal.endpoint(id)).status === 'disabled') await webhooks.enable(id);
  const message = parseUuid(form.get('message'));
  return message === undefined ? redirectToEndpoint(id) : { goTo: `messages/${message}` };
}

/** Sends a test event to an endpoint, waits briefly for its attempt, and redirects to the result. */
export async function sendTest({ webhooks, catalog, form }: Visit, id: string): Promise<Redirect> {
  const enteredType = form.get('type') || undefined;
  const knownTypes = catalog.map((entry) => entry.type);
  const type = matchChoice(enteredType, knownTypes) ?? enteredType;
  const { messageId } = await webhooks.sendTest(id, type, idempotencyOption(form));
  await waitForManualAttempt(webhooks, messageId, read.id(id, 'id'), 0);
  return redirectToEndpoint(id, `?sent=${messageId}`);
}

/**
 * Redirects to the page of an endpoint.
 *
 * @param id in any spelling that the API accepts
 * @param suffix a further path or a query
 */
export const redirectToEndpoint = (id: string, suffix = ''): Redirect => ({
  goTo: `endpoints/${read.id(id, 'id')}${suffix}`,
});
