import { type EndpointChanges, WebhookInputError, type EndpointSummary } from 'nest-deliveries/webhooks';
import type { EndpointField, EndpointForm, EndpointInput } from '../pages/endpoint-form';
import type { View } from '../pages/view';
import { causeOf } from './field-errors';
import { headerLinesIn } from './header-lines';
import { read } from './read';

/** Stands for a header's value, which can't be read. Sent back unchanged, it keeps the value. */
const hidden = '••••••';

/** Fills the form with what is stored. */
export const storedInput = ({
  url = '',
  description = '',
  eventTypes,
  headerNames,
  perSecond,
  ordered = false,
}: EndpointSummary): EndpointInput => ({
  url,
  description,
  eventTypes: eventTypes === '*' ? ['*'] : eventTypes,
  ordered,
  headers: headerNames.map((name) => `${name}: ${hidden}`).join('\n'),
  perSecond: perSecond === undefined ? '' : String(perSecond),
  secret: '',
});

/** Reads what was entered. */
export function enteredInput(form: URLSearchParams): EndpointInput {
  const value = (name: string): string => (form.get(name) ?? '').trim();
  return {
    url: value('url'),
    description: value('description'),
    eventTypes: form.get('which') === 'all' ? ['*'] : form.getAll('eventTypes'),
    ordered: form.has('ordered'),
    // Not trimmed, so that errors name the right line.
    headers: form.get('headers') ?? '',
    perSecond: value('perSecond'),
    // Not trimmed, because receivers sign with each character of a text secret. The API cleans one that begins with
    // `whsec_`.
    secret: value('secret') && (form.get('secret') ?? ''),
  };
}

/**
 * The settings as the API takes them.
 *
 * @throws WebhookInputError
 */
export function settingsOf({
  url,
  description,
  eventTypes,
  ordered,
  headers,
  perSecond,
}: EndpointInput): Required<Omit<EndpointChanges, 'metadata'>> {
  return {
    url,
    description: description || null,
    eventTypes: eventTypes.includes('*') ? '*' : eventTypes,
    ordered,
    headers: headersOf(headers),
    perSecond: perSecond === '' ? null : read.number(perSecond, 'perSecond', 0.1, 1_000),
  };
}

const headersOf = (text: string): NonNullable<EndpointChanges['headers']> =>
  Object.fromEntries(headerLinesIn(text).map(([name, value]) => [name, value === hidden || value]));

/**
 * The form again, with what was entered and what is wrong with it.
 *
 * @throws the error if it isn't about a field
 */
export function withErrors(view: View, input: EndpointInput, error: unknown): Pick<EndpointForm, 'input' | 'errors'> {
  if (!(error instanceof WebhookInputError)) throw error;
  const field = error.field as EndpointField;
  if (!(field in input)) throw error;
  if (field === 'eventTypes' && input.eventTypes.length === 0) {
    return { input, errors: { eventTypes: view.t('chooseOne') } };
  }
  return { input, errors: { [field]: causeOf(view, error) } };
}
