import type { Frame, Page } from 'playwright-core';
import { until } from '../until';

/**
 * Runs in each document. It shortens the pauses between updates, and counts the updates that arrive. A press makes the
 * control's part differ from the server's, so that the next update has to change it. Clicks are noted and have no
 * effect.
 */
const probeScript = `(() => {
  const probe = (window.probe = { updates: 0 });
  const wait = setTimeout;
  window.setTimeout = (work, ms) => wait(work, Math.min(ms, 100));
  const count = () => (probe.updates += 1);
  const parse = DOMParser.prototype.parseFromString;
  DOMParser.prototype.parseFromString = function (...given) {
    count();
    return parse.apply(this, given);
  };
  window.EventSource = class extends EventSource {
    constructor(url) {
      super(url);
      this.addEventListener('message', count);
    }
  };
  const outdate = () => {
    const { control, parts } = probe;
    if (!control || probe.updatesBefore !== undefined) return;
    probe.updatesBefore = probe.updates;
    const part = control.closest(parts);
    // Neither a space nor a comment moves the control.
    const mark = (holder) => holder.prepend(' ', (probe.mark = document.createComment('outdated')));
    const unit = control.closest('form') ?? control;
    for (let holder = unit.parentElement; holder !== part && part.contains(holder); holder = holder.parentElement) mark(holder);
    mark(part);
  };
  for (const type of ['pointerdown', 'focusin']) addEventListener(type, outdate, true);
  addEventListener('click', (event) => {
    if (!probe.control) return;
    probe.clicked = probe.control.contains(event.target);
    event.preventDefault();
  }, true);
})()`;

/** Makes the pages that are opened afterwards update ten times a second, for {@link pressLiveControls}. */
export const probeLiveUpdates = (page: Page): Promise<unknown> => page.addInitScript(probeScript);

/**
 * Presses each control in the live parts of a page, and releases it after an update of its part has arrived. A select
 * only gets the focus. Of a chart, only the last bar is pressed.
 *
 * @param parts a selector of the live parts
 * @returns the names of all controls, and what each has lost
 */
export async function pressLiveControls(frame: Frame, parts = '[data-live]') {
  const { mouse } = frame.page();
  const kinds = 'a[href]:not([data-chart] :not(:last-of-type)), button, summary, select, [tabindex="0"]';
  const controls = frame.locator(`:is(${parts}) :is(${kinds})`).filter({ visible: true });
  const pressed: string[] = [];
  const lost: string[] = [];
  for (let nth = 0; nth < (await controls.count()); nth += 1) {
    await controls.nth(nth).hover();
    const control = await controls.nth(nth).elementHandle();
    const name = ((await control.getAttribute('aria-label')) ?? (await control.textContent()))!.trim();
    const isSelect = await control.evaluate((element) => (element as any).matches('select'));
    await control.evaluate((element, selector) => {
      Object.assign((globalThis as any).probe, {
        control: element,
        parts: selector,
        clicked: false,
        updatesBefore: undefined,
      });
    }, parts);
    await (isSelect ? control.focus() : mouse.down());
    await until('an update has arrived', () => frame.evaluate('probe.updates > probe.updatesBefore'));
    if (!isSelect) await mouse.up();
    await until(`the part around "${name}" is up to date`, () => frame.evaluate('!probe.mark.isConnected'));
    const [isClicked, hasFocus] = await frame.evaluate<boolean[]>(
      '[probe.clicked, document.activeElement === probe.control]',
    );
    pressed.push(name);
    if (!isClicked && !isSelect) lost.push(`${name}: its press`);
    if (!hasFocus) lost.push(`${name}: its focus`);
  }
  await frame.evaluate('probe.control = undefined');
  return { pressed, lost };
}
