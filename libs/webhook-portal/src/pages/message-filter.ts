import { html, type Html, type HtmlValue } from '../../../pages/src';
import type { CatalogEntry } from '../../../webhooks/src';
import { stateBadges } from './attempts';
import { field, selectField, type SelectOptions, timeField } from './field';
import type { View } from './view';

/** The values of the fields From and Until, in the visitor's time zone, such as `2026-12-31T12:00`. */
export interface SpanInput {
  readonly from: string;
  readonly until: string;
}

export const spanFields = ({ t }: View, input: SpanInput, errors: FilterErrors): Html[] =>
  (['from', 'until'] as const).map((name) => timeField({ name, label: t(name), error: errors[name] }, input[name]));

/** The values in the filter form of the list of messages. Empty ones don't filter. */
export interface FilterInput extends SpanInput {
  readonly search: string;
  readonly type: string;
  readonly endpoint: string;
  readonly state: string;
}

export type FilterErrors = Partial<Record<keyof FilterInput, HtmlValue>>;

/** The data that the filter form of the list of messages shows. */
export interface FilterForm {
  readonly input: FilterInput;
  readonly errors: FilterErrors;
  /** The display names of the endpoints, by id. */
  readonly names: ReadonlyMap<string, string>;
  /** Whether an endpoint is ordered, so that the filter offers the state "Blocks others". */
  readonly hasOrder: boolean;
  readonly catalog: readonly CatalogEntry[];
}

export const searchField = ({ t }: View, value: string, described?: Html): Html =>
  html`<input
    id="search"
    name="search"
    type="search"
    value="${value}"
    aria-label="${t('searchLabel')}"
    placeholder="${t('searchHint')}"
    autocapitalize="off"
    spellcheck="false"
    ${described}
  />`;

export function filterForm(view: View, { input, errors, names, hasOrder, catalog }: FilterForm): Html {
  const { t, root } = view;
  const select = (name: 'type' | 'endpoint' | 'state', known: SelectOptions): Html =>
    selectField({ name, label: t(name), error: errors[name] }, [['', t('any')], ...known], input[name]);
  const types = [...catalog.map(({ type }) => type), 'webhook.test'];
  const isFiltered = Object.values(input).some(Boolean);
  return html`<form class="filter" role="search" action="${root}messages">
    ${field({ name: 'search', label: t('searchLabel'), error: errors.search }, (described) => searchField(view, input.search, described))}
    ${select(
      'type',
      types.map((type) => [type, type]),
    )}
    ${(names.size > 1 || input.endpoint !== '') && select('endpoint', [...names])}
    ${select('state', [
      ...Object.entries(stateBadges).map(([state, [, name]]) => [state, t(name)] as const),
      ...(hasOrder ? [['blocking', t('blocking')] as const] : []),
    ])}
    ${spanFields(view, input, errors)}
    <div class="buttons">
      <button class="key">${t('search')}</button>
      <button formaction="${root}messages.csv">${t('exportCsv')}</button>
      ${isFiltered && html`<a class="button" href="${root}messages">${t('clearFilter')}</a>`}
    </div>
  </form>`;
}
