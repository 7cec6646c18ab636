import { matchChoice, findSimilarName, parseUuid } from '../../../options/src';
import type { HtmlValue } from '../../../pages/src';
import type { MessageFilter, MessageState } from '../../../webhooks/src';
import { stateBadges } from '../pages/attempts';
import type { FilterErrors, FilterInput } from '../pages/message-filter';
import { code, joined } from '../pages/view';
import { FieldErrors } from './field-errors';
import { read } from './read';
import { readTimeSpan } from './time-span';
import type { Visit } from './visit';

/** The parsed query of the list of messages: the filter for the API, and what the form shows. */
export interface MessageQuery {
  /** The filter for the API. Undefined if a field is invalid. */
  readonly filter: MessageFilter | undefined;
  /** The fields in their usual spelling, or as they were given if they are wrong. */
  readonly input: FilterInput;
  readonly errors: FilterErrors;
  /** Warnings of unknown query parameters. */
  readonly warnings: readonly HtmlValue[];
  /** A known event type of which the type or the search text may be a misspelling. */
  readonly similar: string | undefined;
}

/** The query parameters that the list of messages knows. Others cause a warning. */
const knownParameters = ['search', 'q', 'type', 'endpoint', 'state', 'from', 'until', 'before', 'zone'];

/** The values that the filter `state` accepts. */
const stateChoices = [...(Object.keys(stateBadges) as MessageState[]), 'blocking'] as const;

/**
 * Reads the filter of the list of messages.
 *
 * @param endpoints the ids of the visitor's endpoints
 */
export function readMessageQuery({ view, query, catalog }: Visit, endpoints: readonly string[]): MessageQuery {
  const { t } = view;
  const errors = new FieldErrors<keyof FilterInput>(view);
  // `q` is the name in the dashboard.
  const entered = (name: string): string => query.get(name) ?? (name === 'search' ? entered('q') : '');
  const suggestion = (value: string, known: readonly string[]): HtmlValue => {
    const name = findSimilarName(value, known);
    return name && t('didYouMean', { name: code(name) });
  };
  const reportUnknown = (name: keyof FilterInput, known: readonly string[] = []): undefined => {
    errors.all[name] = joined(
      [t('unknownChoice', { value: code(entered(name)) }), suggestion(entered(name), known)],
      ' ',
    );
  };
  const types = [...catalog.map(({ type }) => type), 'webhook.test'];
  const search = errors.read('search', entered('search'), (text) => read.text(text, 'search'));
  // Old messages may have a type that has left the catalogue.
  const type = errors.read(
    'type',
    entered('type'),
    (text) => matchChoice(text, types) ?? (/^[\w.:-]{1,128}$/.test(text) ? text : reportUnknown('type', types)),
  );
  const endpoint = errors.read(
    'endpoint',
    entered('endpoint'),
    (text) => endpoints.find((id) => id === parseUuid(text)) ?? reportUnknown('endpoint'),
  );
  const state = errors.read('state', entered('state'), (text) => read.choice(text, 'state', stateChoices));
  if (errors.all.state) reportUnknown('state', stateChoices);
  const { span, input: spanInput } = readTimeSpan(view, query, errors);
  const found = {
    ...(search && { search }),
    ...(type && { type }),
    ...(endpoint && { endpoint }),
    ...(state && { state }),
  };
  const invalidValue = (name: keyof FilterInput): string => (errors.all[name] ? entered(name) : '');
  const misspelled = type ?? search;
  return {
    filter: errors.isEmpty ? { ...found, ...span } : undefined,
    input: {
      search: invalidValue('search'),
      type: invalidValue('type'),
      endpoint: invalidValue('endpoint'),
      state: invalidValue('state'),
      ...spanInput,
      ...found,
    },
    errors: errors.all,
    warnings: [...new Set(query.keys())]
      .filter((name) => !knownParameters.includes(name))
      .slice(0, 3)
      .map((name) => joined([t('unknownParameter', { name: code(name) }), suggestion(name, knownParameters)], ' ')),
    similar: matchChoice(misspelled, types) ? undefined : findSimilarName(misspelled, types),
  };
}
