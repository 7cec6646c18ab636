import { csvFile } from '../../../webhooks/src';
import { missedPage, type MissedInput } from '../pages/missed-page';
import { type Page, querySuffix, type Redirect, type View } from '../pages/view';
import { redirectToEndpoint } from './endpoint-actions';
import { FieldErrors } from './field-errors';
import { read } from './read';
import { readTimeSpan } from './time-span';
import { type Download, idempotencyOption, type Visit } from './visit';

/** Reads the fields that select missed messages. The list, its export and the recovery get their filter from here. */
function readSelection(view: View, values: URLSearchParams) {
  const errors = new FieldErrors<keyof MissedInput>(view);
  const { span, input: spanInput } = readTimeSpan(view, values, errors);
  const enteredState = values.get('state') ?? '';
  const state = errors.read('state', enteredState, (text) =>
    read.choice(text, 'state', ['waiting', 'failed'] as const),
  );
  const input: MissedInput = { ...spanInput, state: state ?? enteredState.trim() };
  const filter = { createdFrom: span.from, createdUntil: span.until, state };
  return { input, errors: errors.all, filter: errors.isEmpty ? filter : undefined };
}

/** Lists the messages that an endpoint has missed. */
export async function showMissed({ view, webhooks, query }: Visit, id: string): Promise<Page> {
  const { filter, ...fields } = readSelection(view, query);
  const before = query.get('before') || undefined;
  const recovery = await webhooks.recovery(id);
  return missedPage(view, {
    ...fields,
    endpoint: await webhooks.forPortal.endpoint(id),
    missed: filter && (await webhooks.forPortal.missed(id, filter, before)),
    isOlder: before !== undefined,
    running: recovery?.state === 'sending' ? recovery : undefined,
    hasChanged: query.has('changed'),
  });
}

/** Answers with a CSV file of the messages that an endpoint has missed. */
export async function exportMissed({ view, webhooks, query }: Visit, id: string): Promise<Download | Redirect> {
  const { filter, input } = readSelection(view, query);
  // The page with the list shows what is wrong with the filter.
  if (!filter) return redirectToEndpoint(id, `/missed${querySuffix(input)}`);
  return { file: csvFile(await webhooks.forPortal.exportMissed(id, filter)) };
}

/** Sends the missed messages that the page has listed. If its fields select others, it lists those instead. */
export async function recover({ view, webhooks, form }: Visit, id: string): Promise<Redirect> {
  const { filter, input } = readSelection(view, form);
  if (!filter || form.has('show')) return redirectToEndpoint(id, `/missed${querySuffix(input)}`);
  if (querySuffix(input) !== (form.get('listed') ?? '')) {
    return redirectToEndpoint(id, `/missed${querySuffix({ ...input, changed: '1' })}`);
  }
  await webhooks.forPortal.recover(id, { ...filter, asOf: timeOf(form, 'asOf'), ...idempotencyOption(form) });
  return redirectToEndpoint(id);
}

/** Stops the recovery whose progress the page has shown. */
export async function stopRecovery({ webhooks, form }: Visit, id: string): Promise<Redirect> {
  await webhooks.forPortal.stopRecovery(id, timeOf(form, 'startedAt'));
  return redirectToEndpoint(id);
}

const timeOf = (form: URLSearchParams, name: string): Date | undefined =>
  form.has(name) ? read.time(form.get(name), name) : undefined;
