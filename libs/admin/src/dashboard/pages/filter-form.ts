import { card, heading, html, type Html } from '../../../../pages/src';
import { conditionNames, conditionTexts, type DeliveryConditions } from '../../../../operations/src';
import { queryOf } from '../view/links';
import { hidden, link, type PageContent, type View } from '../view/view';

type Name = keyof DeliveryConditions;

/** The state of the filter form above the list of deliveries. */
export interface Filter {
  /** The text of each field, by the name of its condition. */
  readonly values: Readonly<Record<string, string>>;
  readonly channels: readonly string[];
  /** Why the filter is invalid. `path` names the field. */
  readonly error?: { readonly path: string; readonly message: string };
}

/** The label of a condition in the filter form and on its chip. */
export function labelOf({ hasOnlyHandlers }: View, name: Name): string {
  // Operators know receivers; lanes are how channels separate them.
  if (name === 'lane') return hasOnlyHandlers ? 'Handler' : 'Receiver';
  return name === 'channel' && hasOnlyHandlers ? 'Among' : conditionTexts[name].label;
}

/** Converts conditions to the values of the filter form's fields, with times in the user's time zone. */
export const filterValues = (view: View, conditions: DeliveryConditions): Filter['values'] => ({
  ...queryOf(conditions),
  ...(conditions.from && { from: view.clock.input(conditions.from) }),
  ...(conditions.until && { until: view.clock.input(conditions.until) }),
});

/** The visible fields of the filter form in an application that has only handlers. */
const forHandlers: readonly Name[] = ['handler', 'error', 'orderingKey', 'eventId', 'from', 'until'];
/** The visible fields of the filter form in an application that has other channels besides handlers. */
const forAll: readonly Name[] = [
  'channel',
  'handler',
  'lane',
  'error',
  'destination',
  'orderingKey',
  'eventId',
  'from',
  'until',
];

/** Renders the filter form. Conditions that only links can set are hidden fields, unless the filter is invalid. */
export function filterForm(view: View, { values, channels, error }: Filter): Html {
  const { channel } = values;
  const known = channel === undefined || channels.includes(channel) ? channels : [...channels, channel];
  const always = view.hasOnlyHandlers ? forHandlers : forAll;
  const others = conditionNames.filter((name) => name in values && !always.includes(name));
  const mark = (name: Name): Html | false =>
    error?.path === name && html`aria-invalid="true" aria-describedby="refused"`;
  const field = (name: Name): Html => {
    const value = values[name] ?? '';
    // A `datetime-local` input would drop a value that it can't parse.
    const isTime =
      (name === 'from' || name === 'until') && error?.path !== name && /^$|^[\d-]{10}T[\d:]{5}$/.test(value);
    return html`<label>${labelOf(view, name)}<input type="${isTime ? 'datetime-local' : 'text'}" name="${name}" value="${value}" autocomplete="off" ${mark(name)} /></label>`;
  };
  const select = html`<label
    >Channel
    <select name="channel" ${mark('channel')}>
      <option value="">All</option>
      ${known.map((name) => html`<option value="${name}" ${name === channel && html`selected`}>${name}</option>`)}
    </select>
  </label>`;
  return html`<details class="filter" ${error && html`open`}>
    <summary class="button slim" ${error && html`hidden`}>Filter</summary>
    <form action="${view.root}messages">
      ${always.map((name) => (name === 'channel' ? select : field(name)))}
      ${others.map((name) => (error ? field(name) : hidden({ [name]: values[name] })))}
      ${hidden({ withoutLane: values.withoutLane })}
      <button class="key">Apply</button>
    </form>
  </details>`;
}

/** Renders the page that replaces the list if its filter is invalid, with the form as it was filled in. */
export const refusedFilterPage = (view: View, filter: Required<Filter>): PageContent => ({
  title: 'Check the filter',
  nav: 'messages',
  main: html`${heading({ above: link(view, 'messages', 'Deliveries'), title: 'Check the filter' })}
    <p class="notice bad" id="refused" role="alert">${filter.error.message}</p>
    ${card({}, filterForm(view, filter))}`,
});
