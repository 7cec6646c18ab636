import { html, type Html } from '../../../../pages/src';
import type { View } from '../view/view';

/** Matches the name of the other field in a rule about two times, such as `must not be later than until`. */
const otherFieldPattern = /(?<=^and |^must (?:not )?be later than )\w+/;

/**
 * Renders why a form was refused. The error is written for programs, so its fields get the form's labels, and its times
 * the user's zone.
 *
 * @param labels the label of each field, by its name
 */
export function refusalNotice(
  { clock }: View,
  { path, rule }: { readonly path: string; readonly rule: string },
  labels: ReadonlyMap<string, string>,
): Html {
  const labelOf = (name: string): string => labels.get(name) ?? name.slice(0, 100);
  const text = `${labelOf(path)} ${rule.replace(otherFieldPattern, labelOf)}.`;
  return html`<p class="notice bad" id="refused" role="alert">${clock.withLocalTimes(text)}</p>`;
}
