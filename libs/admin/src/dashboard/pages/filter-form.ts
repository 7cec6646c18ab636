import { card, heading, html, type Html, type HtmlValue } from '../../../../pages/src';
import {
  conditionNames,
  conditionTexts,
  type DeliveryConditions,
  isInstant,
  noPlace,
  type Receiver,
  selectsHandlers,
} from '../../../../operations/src';
import { conditionsToQuery, withQuery } from '../view/links';
import { hiddenInputs, link, type PageContent, type View } from '../view/view';
import { bidiIsolated } from '../view/text';
import { refusalNotice } from './refusal-notice';

type ConditionName = keyof DeliveryConditions;

/** The state of the filter form above the list of deliveries. */
export interface Filter {
  /** The text of each field, by the name of its condition. */
  readonly values: Readonly<Record<string, string>>;
  readonly channels: readonly string[];
  /** Why the filter is invalid. `path` names the field. */
  readonly error?: { readonly path: string; readonly rule: string };
}

/**
 * The label of a condition in the filter form and on its chip.
 *
 * @param conditions the whole selection, whose channel tells whether its lane is a handler
 */
export function conditionLabel(
  { hasOnlyHandlers }: View,
  name: ConditionName,
  conditions: DeliveryConditions = {},
): string {
  // Operators know receivers; lanes are how channels separate them.
  if (name === 'lane') return hasOnlyHandlers || selectsHandlers(conditions) ? 'Handler' : 'Receiver';
  if (name === 'place' && conditions.place === noPlace) return 'Error';
  return name === 'channel' && hasOnlyHandlers ? 'Among' : conditionTexts[name].label;
}

/** Renders the value of a condition. A lane is shown as the name of its receiver, if that is known. */
export function conditionValue(view: View, name: ConditionName, value: unknown, receiverName?: string): HtmlValue {
  if (name === 'ids') return `${(value as string[]).length} selected`;
  if (name === 'place' && value === noPlace) return 'not thrown';
  if (isInstant(name)) return view.clock.time(value as Date);
  return bidiIsolated(name === 'lane' ? (receiverName ?? (String(value) || 'none')) : String(value));
}

/** Converts conditions to the values of the filter form's fields, with times in the user's time zone. */
export const filterValues = (view: View, conditions: DeliveryConditions): Filter['values'] => ({
  ...conditionsToQuery(conditions),
  ...(conditions.from && { from: view.clock.inputValue(conditions.from) }),
  ...(conditions.until && { until: view.clock.inputValue(conditions.until) }),
});

/** The visible fields of the filter form in an application that has only handlers. */
const handlerFilterFields: readonly ConditionName[] = [
  'handler',
  'subject',
  'tenant',
  'error',
  'orderingKey',
  'eventId',
  'from',
  'until',
];
/** The visible fields of the filter form in an application that has other channels besides handlers. */
const allFilterFields: readonly ConditionName[] = [
  'channel',
  'handler',
  'subject',
  'tenant',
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
  const channelChoices = channel === undefined || channels.includes(channel) ? channels : [...channels, channel];
  const visibleFields = view.hasOnlyHandlers ? handlerFilterFields : allFilterFields;
  const others = conditionNames.filter((name) => name in values && !visibleFields.includes(name));
  const invalidAttributes = (name: ConditionName): Html | false =>
    error?.path === name && html`aria-invalid="true" aria-describedby="refused"`;
  const field = (name: ConditionName): Html => {
    const value = values[name] ?? '';
    // A `datetime-local` input would drop a value that it can't parse.
    const isTime =
      (name === 'from' || name === 'until') && error?.path !== name && /^$|^[\d-]{10}T[\d:]{5}$/.test(value);
    return html`<label>${conditionLabel(view, name)}<input type="${isTime ? 'datetime-local' : 'text'}" name="${name}" value="${value}" autocomplete="off" ${invalidAttributes(name)} /></label>`;
  };
  const select = html`<label
    >Channel
    <select name="channel" ${invalidAttributes('channel')}>
      <option value="">All</option>
      ${channelChoices.map((name) => html`<option value="${name}" ${name === channel && html`selected`}>${name}</option>`)}
    </select>
  </label>`;
  return html`<details class="filter" ${error && html`open`}>
    <summary class="button slim" ${error && html`hidden`}>Filter</summary>
    <form action="${view.root}messages">
      ${visibleFields.map((name) => (name === 'channel' ? select : field(name)))}
      ${others.map((name) => (error ? field(name) : hiddenInputs({ [name]: values[name] })))}
      ${hiddenInputs({ withoutLane: values.withoutLane })}
      <button class="key">Apply</button>
    </form>
  </details>`;
}

/**
 * Renders the page that replaces the list if its filter is invalid, with the form as it was filled in.
 *
 * @param meanings the receivers among which the operator has to choose
 */
export function invalidFilterPage(view: View, filter: Required<Filter>, meanings: readonly Receiver[]): PageContent {
  const labels = new Map(conditionNames.map((name) => [name, conditionLabel(view, name)]));
  const choices = meanings.map(({ channel, lane, name }) => {
    const href = withQuery('messages', { ...filter.values, channel, lane: lane! });
    return html`<li><span>${link(view, href, bidiIsolated(`${name} of ${channel}`))} <span class="dim">${name !== lane && lane}</span></span></li>`;
  });
  return {
    title: 'Check the filter',
    nav: 'messages',
    main: html`${heading({ above: link(view, 'messages', 'Deliveries'), title: 'Check the filter' })}
      ${refusalNotice(view, filter.error, labels)}
      ${choices.length > 0 && card({ title: 'Which do you mean?', isFlush: true }, html`<ul class="rows">${choices}</ul>`)}
      ${card({}, filterForm(view, filter))}`,
  };
}
