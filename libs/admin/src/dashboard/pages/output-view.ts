import { card, html, type Html } from '../../../../pages/src';
import type { DeliveryDetail } from '../../../../operations/src';
import { jsonExcerpt } from '../view/json-excerpt';

/**
 * Renders the output that a handler has set, with a progress bar for a numeric `percent`. Users who may not see the
 * payload get no output either.
 */
export function outputCard({ output = null }: DeliveryDetail): Html | false {
  if (output === null) return false;
  const { percent } = Object(output) as { percent?: unknown };
  // Rounded down, so that unfinished work never shows 100%.
  const wholePercent = typeof percent === 'number' && Math.floor(Math.min(100, Math.max(0, percent)));
  return card(
    { title: 'Output', ...(wholePercent !== false && { beside: html`<span class="dim">${wholePercent}%</span>` }) },
    wholePercent !== false &&
      html`<progress class="output" value="${wholePercent}" max="100" aria-label="Progress">${wholePercent}%</progress>`,
    html`<pre tabindex="0" role="group" aria-label="Output">${jsonExcerpt(output)}</pre>`,
  );
}
