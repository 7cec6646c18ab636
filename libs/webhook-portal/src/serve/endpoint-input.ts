import {
  type EndpointChanges,
  WebhookInputError,
  WebhookLimitError,
  type WebhookEndpoint,
} from '../../../webhooks/src';
import type { EndpointField, EndpointForm, EndpointInput } from '../pages/endpoint-form';
import type { View } from '../pages/view';
import { fieldErrorText } from './field-errors';
import { parseHeaderLines } from './header-lines';
import { read } from './read';

/** The placeholder for a header's stored value, which can't be read. Sending it back unchanged keeps the value. */
export const hiddenValue = '••••••';

/** Converts the stored settings of an endpoint to the values of its form. */
export const storedInput = ({
  url = '',
  description = '',
  eventTypes,
  headerNames,
  perSecond,
  ordered = false,
}: WebhookEndpoint): EndpointInput => ({
  url,
  description,
  eventTypes: eventTypes === '*' ? ['*'] : eventTypes,
  ordered,
  headers: headerNames.map((name) => `${name}: ${hiddenValue}`).join('\n'),
  perSecond: perSecond === undefined ? '' : String(perSecond),
  secret: '',
});

/** Reads the values of a submitted endpoint form, without checking them. */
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
 * Converts the values of the endpoint form to the settings that the API takes.
 *
 * @throws WebhookInputError
 */
export function toEndpointSettings({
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
    headers: parseHeadersField(headers),
    perSecond: perSecond === '' ? null : read.number(perSecond, 'perSecond', 0.1, 1_000),
  };
}

/** Parses the field with the headers. A header that still has the placeholder gets `true`, which keeps its value. */
const parseHeadersField = (text: string): NonNullable<EndpointChanges['headers']> =>
  Object.fromEntries(parseHeaderLines(text).map(([name, value]) => [name, value === hiddenValue || value]));

/**
 * Returns the entered values with the error at its field, or with the rate limit that was reached, so that the form can
 * be shown again.
 *
 * @throws the error if it is neither
 */
export function withErrors(
  view: View,
  input: EndpointInput,
  error: unknown,
): Pick<EndpointForm, 'input' | 'errors' | 'refusal'> {
  if (error instanceof WebhookLimitError) {
    return { input, errors: {}, refusal: { text: view.t('tooMany'), status: 429 } };
  }
  if (!(error instanceof WebhookInputError)) throw error;
  const field = error.field as EndpointField;
  if (!(field in input)) throw error;
  if (field === 'eventTypes' && input.eventTypes.length === 0) {
    return { input, errors: { eventTypes: view.t('chooseOne') } };
  }
  return { input, errors: { [field]: fieldErrorText(view, error) } };
}
