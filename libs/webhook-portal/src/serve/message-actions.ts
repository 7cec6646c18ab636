import { cleanPasted, matchChoice, parseNumber, parseUuid } from '../../../options/src';
import { csvFile, type MessageFilter, WebhookInputError, WebhookStateError } from '../../../webhooks/src';
import { lastManualAttemptAt, messagePage } from '../pages/message-page';
import { messagesPage } from '../pages/messages-page';
import { endpointNames } from '../pages/names';
import { type Page, querySuffix, type Redirect } from '../pages/view';
import { fieldErrorText } from './field-errors';
import { readMessageQuery } from './message-query';
import { attemptsAtEndpoint, maxPendingMs, waitForManualAttempt } from './manual-attempts';
import { type Download, idempotencyOption, type Visit } from './visit';

/** Returns the names that a search text may mean, if no message has the text itself. */
async function suggestNames({ webhooks }: Visit, { search }: MessageFilter): Promise<string[]> {
  if (search === undefined || (await webhooks.messages({ search })).items.length > 0) return [];
  return (await webhooks.forPortal.suggestNames(search)).filter((name) => name !== cleanPasted(search));
}

export async function showMessages(visit: Visit): Promise<Page | Redirect> {
  const { view, webhooks, catalog, query } = visit;
  const endpoints = await webhooks.forPortal.endpoints();
  const names = endpointNames(endpoints);
  const { filter, ...read } = readMessageQuery(visit, [...names.keys()]);
  const before = query.get('before');
  const data = {
    ...read,
    names,
    catalog,
    isOlder: Boolean(before),
    hasOrder: endpoints.some(({ ordered }) => ordered),
  };
  try {
    const messages = filter && (await webhooks.messages({ ...filter, ...(before && { before }) }));
    const suggested = filter && messages?.items.length === 0 && !before ? await suggestNames(visit, filter) : [];
    const search = matchChoice(filter?.search, suggested);
    if (search !== undefined) return { goTo: `messages${querySuffix({ ...data.input, search })}` };
    return messagesPage(view, { ...data, similar: data.similar ?? suggested[0], messages });
  } catch (error) {
    if (!(error instanceof WebhookInputError) || error.field === 'before') throw error;
    return messagesPage(view, {
      ...data,
      messages: undefined,
      errors: { [error.field!]: fieldErrorText(view, error) },
    });
  }
}

/** Answers with a CSV file of all messages that match the filter. */
export async function exportMessages(visit: Visit): Promise<Download | Redirect> {
  const endpoints = (await visit.webhooks.forPortal.endpoints()).map(({ id }) => id);
  const { filter, warnings } = readMessageQuery(visit, endpoints);
  // The page with the list shows what is wrong with the filter.
  if (!filter || warnings.length > 0) return { goTo: `messages?${visit.query.toString()}` };
  const search = matchChoice(filter.search, await suggestNames(visit, filter));
  return { file: csvFile(await visit.webhooks.exportMessages({ ...filter, ...(search && { search }) })) };
}

/**
 * Shows the page of a message. After a resend, the query parameter `pending` has the endpoint, the start of the
 * previous manual attempt, and the time at which the visitor asked for the next.
 */
export async function showMessage({ view, webhooks, query }: Visit, id: string): Promise<Page> {
  const endpoints = await webhooks.forPortal.endpoints();
  const forFirstEndpoint = await webhooks.message(id);
  const recipientIds = forFirstEndpoint.endpoints.map(({ endpointId }) => endpointId);
  // A link may name an endpoint that has been removed since, or one in whose format the message was never sent.
  const bodyEndpointId = recipientIds.find((each) => each === parseUuid(query.get('endpoint'))) ?? recipientIds[0];
  const message =
    bodyEndpointId === recipientIds[0] ? forFirstEndpoint : await webhooks.message(id, { endpoint: bodyEndpointId });
  const [endpoint = '', after, asked] = (query.get('pending') ?? '').split('.');
  const resent = message.endpoints.find(({ endpointId }) => endpointId === endpoint);
  const mayBeSent = resent !== undefined && (resent.state !== 'not_sent' || resent.unsubscribed === true);
  const isPending =
    mayBeSent &&
    lastManualAttemptAt(attemptsAtEndpoint(message, endpoint)) <= Number(after) &&
    Date.now() - Number(asked) < maxPendingMs;
  return messagePage(view, {
    message,
    endpoints,
    bodyEndpointId,
    isPending,
    isResendFiltered: resent?.filtered === true,
  });
}

/** Sends a message to one endpoint again, waits briefly for the attempt, and redirects to the message. */
export async function resendMessage({ webhooks, form }: Visit, enteredId: string): Promise<Redirect> {
  const endpoint = parseUuid(form.get('endpoint')) ?? '';
  const message = await webhooks.message(enteredId);
  const { id } = message;
  const current = message.endpoints.find(({ endpointId }) => endpointId === endpoint);
  const shownState = form.get('state') ?? 'accepted';
  // A visitor who saw the message unaccepted hasn't asked for a second copy.
  if (current?.state === 'accepted' && shownState !== 'accepted') return { goTo: `messages/${id}` };
  // The form's value is older than the attempt of the first click of a double click.
  const after = parseNumber(form.get('after')) ?? lastManualAttemptAt(attemptsAtEndpoint(message, endpoint));
  await webhooks.resend(id, endpoint, idempotencyOption(form));
  const isOver = await waitForManualAttempt(webhooks, id, endpoint, after);
  return { goTo: `messages/${id}${isOver ? '' : `?pending=${endpoint}.${after}.${Date.now()}`}` };
}

/** Gives up a message that blocks others at an ordered endpoint. */
export async function skipMessage({ webhooks, form }: Visit, enteredId: string): Promise<Redirect> {
  const { id } = await webhooks.message(enteredId);
  try {
    await webhooks.skip(id, form.get('endpoint') ?? '');
  } catch (error) {
    // The message has been accepted, or order was turned off. It blocks nothing now, which its page shows.
    if (!(error instanceof WebhookStateError)) throw error;
  }
  return { goTo: `messages/${id}` };
}
