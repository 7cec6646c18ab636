import type { TimeSpan } from '../../../webhooks/src';
import type { SpanInput } from '../pages/message-filter';
import type { View } from '../pages/view';
import type { FieldErrors } from './field-errors';
import { read } from './read';

/**
 * Reads the fields From and Until in the visitor's time zone, and records their errors. The span is that of the values
 * which the fields then show, so it has no seconds.
 */
export function readTimeSpan(
  { t, times }: View,
  values: URLSearchParams,
  errors: FieldErrors<keyof SpanInput>,
): { readonly span: TimeSpan; readonly input: SpanInput } {
  const readField = (name: keyof SpanInput): { shown: string; at: Date | undefined } => {
    const entered = values.get(name) ?? '';
    const shown = errors.read(name, entered, (text) => times.field(read.time(text, name, times.zone)));
    const at = errors.read(name, shown ?? '', (text) => read.time(text, name, times.zone));
    return { shown: shown ?? entered.trim(), at };
  };
  const from = readField('from');
  const until = readField('until');
  if (from.at && until.at && from.at >= until.at) errors.all.until = t('untilBeforeFrom');
  return {
    span: { ...(from.at && { from: from.at }), ...(until.at && { until: until.at }) },
    input: { from: from.shown, until: until.shown },
  };
}
