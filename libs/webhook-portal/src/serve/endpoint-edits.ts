import { isDeepStrictEqual } from 'node:util';
import { type EndpointChanges, WebhookInputError } from '../../../webhooks/src';
import type { EndpointInput } from '../pages/endpoint-form';
import { hiddenValue, toEndpointSettings } from './endpoint-input';
import { parseHeaderLines } from './header-lines';

/*
 * The form that edits an endpoint may stay open while a colleague saves the same endpoint. So it carries the values that
 * it has shown, and only what the visitor has changed in them is applied to the values that are stored now.
 */

/** Reads the values that a submitted form had when it was opened. Returns undefined if it doesn't carry them. */
export function shownInput(form: URLSearchParams): EndpointInput | undefined {
  try {
    const shown = JSON.parse(form.get('shown') ?? '') as EndpointInput;
    return Array.isArray(shown.eventTypes) && typeof shown.headers === 'string' ? shown : undefined;
  } catch {
    return undefined;
  }
}

/** Applies the differences between the shown and the entered values to the stored ones. */
export function mergeEdits(shown: EndpointInput, entered: EndpointInput, stored: EndpointInput): EndpointInput {
  const merged = <Name extends keyof EndpointInput>(name: Name): EndpointInput[Name] =>
    entered[name] === shown[name] ? stored[name] : entered[name];
  return {
    url: merged('url'),
    description: merged('description'),
    eventTypes: mergeTypes(shown.eventTypes, entered.eventTypes, stored.eventTypes),
    ordered: merged('ordered'),
    headers: mergeHeaders(shown.headers, entered.headers, stored.headers),
    perSecond: merged('perSecond'),
    secret: '',
  };
}

function mergeTypes(
  shown: readonly string[],
  entered: readonly string[],
  stored: readonly string[],
): readonly string[] {
  const added = entered.filter((type) => !shown.includes(type));
  const removed = shown.filter((type) => !entered.includes(type));
  if (added.length + removed.length === 0) return stored;
  // No single type can be added to all events, or removed from them.
  if ([shown, entered, stored].some((types) => types.includes('*'))) return entered;
  return [...new Set([...stored, ...added])].filter((type) => !removed.includes(type));
}

/** Merges the fields with the headers. One that can't be read is returned as it is, so that saving names its mistake. */
function mergeHeaders(shown: string, entered: string, stored: string): string {
  if (shown === stored) return entered;
  try {
    const [shownNames, enteredNames, storedNames] = [namesIn(shown), namesIn(entered), namesIn(stored)];
    const kept = parseHeaderLines(entered).filter(
      ([name, value]) => value !== hiddenValue || storedNames.has(name.toLowerCase()),
    );
    const addedByOthers = parseHeaderLines(stored).filter(
      ([name]) => !shownNames.has(name.toLowerCase()) && !enteredNames.has(name.toLowerCase()),
    );
    return [...kept, ...addedByOthers].map(([name, value]) => `${name}: ${value}`).join('\n');
  } catch (error) {
    if (error instanceof WebhookInputError) return entered;
    throw error;
  }
}

const namesIn = (headers: string): Set<string> =>
  new Set(parseHeaderLines(headers).map(([name]) => name.toLowerCase()));

/**
 * Returns the settings in which the form's values differ from the stored ones. Leaving out the others keeps a change
 * that is saved at the same moment.
 *
 * @throws WebhookInputError
 */
export function changedSettings(stored: EndpointInput, input: EndpointInput): EndpointChanges {
  const before: Readonly<Record<string, unknown>> = toEndpointSettings(stored);
  const settings = Object.entries(toEndpointSettings(input));
  return Object.fromEntries(settings.filter(([name, value]) => !isDeepStrictEqual(value, before[name])));
}
