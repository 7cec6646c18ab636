import { NIL, validate } from 'uuid';
import { matchChoice, didYouMean, isObject, parseUuid } from '../../../../options/src';
import { WebhookInputError } from '../../core/errors';
import { read } from '../../core/read';
import { kindPattern } from '../../core/sign/values';
import type { EndpointChanges } from './endpoint-views';
import { readHeaders } from './read-headers';
import { readUrl, type UrlRules } from './read-url';
import type { EndpointScheme } from './secrets';
import { isPattern, patternsMatchingAny } from '../catalog/subscription';

/** The module's options against which an endpoint's settings are validated. */
export interface EndpointRules extends UrlRules {
  readonly eventTypes: ReadonlySet<string>;
}

export const supportedSchemes = ['rullst-v1', 'standard', 'ed25519'] as const satisfies readonly EndpointScheme[];

/** Throws the input error for an invalid setting of an endpoint. */
const refuseSetting = (subject: string, rule: string, field: string): never => {
  throw new WebhookInputError(subject, rule, field);
};

/**
 * Validates the signature schemes of a new endpoint, and returns them without duplicates.
 *
 * @throws WebhookInputError
 */
export function checkSchemes(given: unknown): readonly EndpointScheme[] {
  const isShortList = Array.isArray(given) && given.length <= 100;
  const choices = isShortList ? Array.from(given, (entry) => matchChoice(entry, supportedSchemes)) : [];
  if (choices.length > 0 && choices.every((choice) => choice !== undefined)) return [...new Set(choices)];
  return refuseSetting('list of schemes', `one or more of ${supportedSchemes.join(', ')}`, 'schemes');
}

/**
 * Validates an endpoint id that the caller chose. The nil UUID is refused, because lists begin after it and would hide
 * the endpoint.
 *
 * @throws WebhookInputError
 */
export function checkNewId(given: unknown): string {
  const id = parseUuid(given);
  return id !== undefined && id !== NIL && validate(id) ? id : refuseSetting('id', 'a new UUID', 'id');
}

/**
 * Validates the endpoint settings that are present. They may come unchecked from a request.
 *
 * @returns the same settings, normalized
 * @throws WebhookInputError
 */
export function readSettings<T extends EndpointChanges>(given: T, rules: EndpointRules): T {
  const settings = Object(given) as T;
  const { url, eventTypes, description, metadata, headers, perSecond, ordered } = settings;
  return {
    ...settings,
    ...(url !== undefined && { url: readUrl(url, rules) }),
    ...(eventTypes !== undefined && { eventTypes: readEventTypes(eventTypes, rules.eventTypes) }),
    ...(description !== undefined && description !== null && { description: readDescription(description) }),
    ...(metadata !== undefined && { metadata: checkMetadata(metadata) }),
    ...(headers !== undefined && { headers: readHeaders(headers, true) }),
    ...(ordered !== undefined && { ordered: read.flag(ordered, 'ordered') }),
    ...(perSecond !== undefined &&
      perSecond !== null && { perSecond: read.number(perSecond, 'perSecond', 0.1, 1_000) }),
  };
}

/** Validates an endpoint's subscription against the catalogue's types, and returns it normalized. */
function readEventTypes(given: unknown, catalogTypes: ReadonlySet<string>): '*' | string[] {
  if (matchChoice(given, ['*'])) return '*';
  if (!Array.isArray(given) || given.length === 0) {
    return refuseSetting(
      'event types',
      "'*' for all events, or a list of event types and patterns such as order.*",
      'eventTypes',
    );
  }
  const patterns = patternsMatchingAny(catalogTypes);
  // Leaves room for duplicates in short lists.
  const maxEntries = Math.max(100, catalogTypes.size + patterns.size);
  if (given.length > maxEntries) refuseSetting('event types', `a list of at most ${maxEntries} entries`, 'eventTypes');
  const choices = ['*', ...catalogTypes, ...patterns];
  return Array.from(given, (entry) => matchChoice(entry, choices) ?? refuseEventType(entry, choices.slice(1)));
}

/** Throws an error that says why an entry of a subscription matches nothing in the catalogue. */
function refuseEventType(given: unknown, choices: readonly string[]): never {
  const entry = typeof given === 'string' ? given.slice(0, 200) : '';
  const name = kindPattern.test(entry.replaceAll('*', '_')) ? `"${entry}"` : 'one of these';
  if (isPattern(entry)) refuseSetting('event types', `in the catalogue (${name} matches none)`, 'eventTypes');
  if (entry.includes('*')) {
    refuseSetting('event types', `exact, or patterns that end with .* (${name} is not)`, 'eventTypes');
  }
  return refuseSetting('event types', `in the catalogue (${name} is not)${didYouMean(entry, choices)}`, 'eventTypes');
}

function readDescription(given: unknown): string {
  const text = typeof given === 'string' ? given.trim() : undefined;
  if (text !== undefined && text.length <= 200 && !/[\p{Cc}\p{Surrogate}]/u.test(text)) return text;
  return refuseSetting('description', 'one line of at most 200 characters', 'description');
}

function checkMetadata(given: unknown): object {
  if (isObject(given)) {
    const values = Object.values(given);
    const json = values.length <= 20 && values.every((value) => typeof value === 'string') && JSON.stringify(given);
    // PostgreSQL's jsonb refuses NUL and unpaired surrogates.
    if (json && json.length <= 2_048 && !/\\u(0000|[dD][89a-fA-F])/.test(json)) return given;
  }
  return refuseSetting('metadata', 'an object with at most 20 texts, and 2 KiB in all', 'metadata');
}
