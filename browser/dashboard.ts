// The script of the dashboard. Without it, everything works except refreshing, dragging across the chart, and keys.
import './copy-body';
import { isFrozen, pressEnded, renewPart } from './live-parts';

const one = (selector: string, within: ParentNode = document): HTMLElement | null => within.querySelector(selector);
const all = <T extends Element = HTMLElement>(selector: string, within: ParentNode = document): T[] => [
  ...within.querySelectorAll<T>(selector),
];
const main = one('main')!;
/** The element of an event, or its nearest ancestor, that matches. The target of an event may also be the document. */
const closest = ({ target }: Event, selector: string): Element | null =>
  target instanceof Element ? target.closest(selector) : null;
const isOn = ({ target }: Event, selector: string): boolean => target instanceof Element && target.matches(selector);
const isTyping = (event: Event): boolean => isOn(event, 'input:not([type=checkbox]), textarea, select');

/* Times: the server formats them in the zone of this cookie. Reload once when it was missing. */
const root = new URL('../', (document.currentScript as HTMLScriptElement).src).pathname;
const zone = 'nest-deliveries-zone=' + encodeURIComponent(Intl.DateTimeFormat().resolvedOptions().timeZone);
if (!document.cookie.split('; ').includes(zone)) {
  document.cookie = zone + '; path=' + root + '; max-age=31536000; samesite=strict';
  if (!zone.endsWith('=UTC') && document.cookie.split('; ').includes(zone)) location.reload();
}

/* Refresh: updates the marked parts. Lists never move: new rows are only counted. */
let timer: number | undefined;
let updatedAt = new Date();
const quickUntil = one('main > .notice:not([hidden])') ? Date.now() + 10000 : 0;

async function refresh(): Promise<void> {
  clearTimeout(timer);
  if (!Number(main.dataset.refresh)) return;
  try {
    const answer = await fetch(location.href, { headers: { 'x-refresh': 'yes' }, redirect: 'error' });
    if (answer.status === 429) {
      await pressEnded();
      warn('the application limits the rate of requests (429). The page tries again in a minute');
      timer = setTimeout(() => void refresh(), 60000);
      return;
    }
    const next = new DOMParser().parseFromString(await answer.text(), 'text/html');
    await pressEnded();
    // The login page of an application may answer with 200.
    const { problem } = one('main#content', next)!.dataset;
    // A page that was opened during a problem has no parts to replace.
    if (main.dataset.problem && !problem) return location.reload();
    replaceParts(next);
    if (!problem) apply(next);
    else if (!main.dataset.problem) warn(problem);
  } catch {
    await pressEnded();
    warn('the application does not answer, or you were signed out');
  }
  plan();
}

function warn(why: string): void {
  const since = updatedAt.toLocaleTimeString('en-GB', { hour: '2-digit', minute: '2-digit' });
  one('#stale')!.hidden = false;
  one('#stale')!.textContent = 'Not updated since ' + since + ': ' + why + '.';
}

function replaceParts(next: Document): void {
  for (const part of all('[data-live]')) {
    const fresh = next.querySelector('[data-live="' + CSS.escape(part.dataset.live!) + '"]');
    if (fresh) renewPart(part, fresh);
  }
  // This field tells the server how old the screen is that a form was sent from.
  const once = next.querySelector<HTMLInputElement>('[name=once]')?.value;
  for (const input of all<HTMLInputElement>('[name=once]')) {
    if (once && !isFrozen(input.form!) && !input.closest('.menu[open]')) input.value = once;
  }
  document.title = next.title;
}

function apply(next: Document): void {
  updatedAt = new Date();
  one('#stale')!.hidden = true;
  main.dataset.refresh = next.querySelector('main')!.dataset.refresh;
  const rows = all('[data-row]').map(({ dataset }) => dataset.row);
  const fresh = all('[data-row]', next).filter(({ dataset }) => !rows.includes(dataset.row));
  const isFull = fresh.length > 0 && fresh.length === all('[data-row]', next).length;
  const link = one('[data-new]');
  // A row that has left the list stays in its place, but must not go on saying "Running".
  const gone = link && !one('[rel=next]', next) ? rows.filter((id) => !one('[data-row="' + id + '"]', next)) : [];
  for (const id of gone) {
    for (const cell of all('[data-row="' + id + '"] [data-live]')) {
      const emptied = cell.cloneNode() as Element;
      if (cell.dataset.live!.startsWith('state-')) emptied.textContent = 'No longer in this list';
      renewPart(cell, emptied);
    }
  }
  // After an empty list, the first rows also need the page again.
  if (link) link.hidden = fresh.length === 0 && link !== document.activeElement;
  if (link) link.textContent = (isFull && rows.length ? fresh.length + ' or more' : fresh.length) + ' new';
  roam();
}

function plan(): void {
  clearTimeout(timer);
  const every = Number(main.dataset.refresh);
  if (!every || document.hidden) return;
  timer = setTimeout(() => void refresh(), Date.now() < quickUntil ? Math.min(every, 1000) : every);
}
document.addEventListener('visibilitychange', () => (document.hidden ? clearTimeout(timer) : void refresh()));

/* Ticked rows */
const chosen = one('[data-chosen]');
let last: HTMLInputElement | undefined;
const boxes = (): HTMLInputElement[] => all('[data-row] input[type=checkbox]');
const count = (): void => {
  if (!chosen) return;
  const ticked = boxes().filter((box) => box.checked).length;
  chosen.hidden = ticked === 0;
  one('output', chosen)!.textContent = ticked + ' selected';
};
document.addEventListener('click', (event) => {
  const box = closest(event, '[data-row] input[type=checkbox]') as HTMLInputElement | null;
  if (!box) return;
  const ends = [last ? boxes().indexOf(last) : -1, boxes().indexOf(box)];
  const from = Math.min(...ends);
  const to = Math.max(...ends);
  // Shift selects the range since the last click.
  if (event.shiftKey && from >= 0) for (const each of boxes().slice(from, to)) each.checked = box.checked;
  last = box;
  count();
});

/* Chart: reads out a bar, and selects a time by dragging or with Shift and the arrow keys. */
let start: number | undefined;
let hasDragged = false;
const bars = (): SVGElement[] => all('[data-chart] a');
const barAt = (x: number): number => {
  const { left, width } = one('[data-chart]')!.getBoundingClientRect();
  return Math.min(bars().length - 1, Math.max(0, Math.floor(((x - left) / width) * bars().length)));
};
const mark = (a: number, b: number): void =>
  bars().forEach((bar, at) => bar.classList.toggle('in', at >= Math.min(a, b) && at <= Math.max(a, b)));
const hrefOf = (bar: Element): URL => new URL(bar.getAttribute('href')!, location.href);
const open = (a: number, b: number): void => {
  const chosenBars = bars().slice(Math.min(a, b), Math.max(a, b) + 1);
  const urls = chosenBars.map(hrefOf);
  const url = urls.find(({ searchParams }) => searchParams.has('status')) ?? urls[0]!;
  url.searchParams.set('from', urls[0]!.searchParams.get('from')!);
  url.searchParams.set('until', urls.at(-1)!.searchParams.get('until')!);
  location.href = url.href;
};
const say = (bar: Element | null): void => {
  const said = one('figure:has([data-chart]) [data-summary]');
  if (said) said.textContent = bar ? bar.getAttribute('aria-label') : said.dataset.summary!;
};
document.addEventListener('pointerdown', (event) => {
  hasDragged = false;
  if (event.button !== 0 || !closest(event, '[data-chart]')) return;
  start = barAt(event.clientX);
});
document.addEventListener('dragstart', (event) => closest(event, '[data-chart]') && event.preventDefault());
document.addEventListener('pointermove', (event) => {
  const bar = closest(event, '[data-chart] a');
  if (start !== undefined) mark(start, barAt(event.clientX));
  if (bar || !one('[data-chart]')?.contains(document.activeElement)) say(bar);
});
document.addEventListener('pointercancel', () => {
  if (start !== undefined) mark(-1, -1);
  start = undefined;
});
document.addEventListener('pointerup', (event) => {
  if (start === undefined) return;
  const [from, to] = [start, barAt(event.clientX)];
  start = undefined;
  hasDragged = from !== to;
  if (hasDragged) open(from, to);
  else mark(-1, -1);
});
document.addEventListener(
  'click',
  (event) => {
    if (hasDragged && closest(event, '[data-chart]')) event.preventDefault();
  },
  true,
);

/* A chart is a single stop for Tab; the arrow keys move within it. */
function roam(): void {
  const others = bars();
  const newest = others.pop();
  if (!newest || one('[data-chart] a[tabindex="0"]')) return;
  newest.setAttribute('tabindex', '0');
  for (const bar of others) bar.setAttribute('tabindex', '-1');
}
// An update can also come when the focus has left the chart.
document.addEventListener('keydown', ({ key }) => key === 'Tab' && roam());
document.addEventListener('focusin', (event) => isOn(event, '[data-chart] a') && say(event.target as Element));

let anchor: number | undefined;
function moveInChart(event: KeyboardEvent): void {
  const bar = event.target as SVGElement;
  const step = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
  const now = bars().indexOf(bar);
  if (event.key === 'Enter' && anchor !== undefined && anchor !== now) {
    event.preventDefault();
    return open(anchor, now);
  }
  if (!step) return;
  event.preventDefault();
  const next = Math.min(bars().length - 1, Math.max(0, now + step));
  anchor = event.shiftKey ? (anchor ?? now) : undefined;
  if (anchor === undefined) mark(-1, -1);
  else mark(anchor, next);
  bar.setAttribute('tabindex', '-1');
  bars()[next]!.setAttribute('tabindex', '0');
  bars()[next]!.focus();
}

/* Keys: / searches; in a list j and k move, x ticks, t tries now. None cancels anything. */
document.addEventListener('keydown', (event) => {
  if (event.key === 'Escape') {
    for (const menu of all<HTMLDetailsElement>('.menu[open]')) {
      menu.open = false;
      one('summary', menu)!.focus();
    }
  }
  if (event.ctrlKey || event.metaKey || event.altKey || isTyping(event)) return;
  if (isOn(event, '[data-chart] a')) return moveInChart(event);
  if (event.key === '/') {
    event.preventDefault();
    (one('[type=search]') as HTMLInputElement).select();
  }
  const links = all('[data-row] .to');
  if (links.length === 0) return;
  const row = closest(event, '[data-row]');
  const at = links.findIndex((link) => row?.contains(link));
  if (event.key === 'j') links[Math.min(links.length - 1, at + 1)]!.focus();
  if (event.key === 'k') links[Math.max(0, at - 1)]!.focus();
  if (event.key === 'x' && row) one('input', row)?.click();
  if (event.key === 't' && row && one('[data-chosen] [value=send]')) {
    for (const box of boxes()) box.checked = row.contains(box);
    one('[value=send]', chosen!)!.click();
  }
});
document.addEventListener('click', (event) => {
  for (const menu of all<HTMLDetailsElement>('.menu[open]')) {
    if (!menu.contains(event.target as Node)) menu.open = false;
  }
});

/* The buttons of a replay's preview start what was previewed, so they go when a field of the request changes. */
document.addEventListener('input', (event) => {
  if (closest(event, 'form.replay')) one('.card:has(.preview)')?.remove();
});

/* Submits each form only once. After going back, it can be submitted again. */
document.addEventListener('submit', (event) => {
  const form = event.target as HTMLFormElement;
  if (form.method !== 'post') return;
  if (form.dataset.sent) event.preventDefault();
  form.dataset.sent = 'yes';
  for (const button of all('button', form)) button.setAttribute('aria-disabled', 'true');
});
addEventListener('pageshow', () => {
  for (const form of all('form[data-sent]')) {
    delete form.dataset.sent;
    for (const button of all('button', form)) button.removeAttribute('aria-disabled');
  }
  count();
});

/* A link such as sign-in#<access token> fills in the form, without the token reaching a log. It isn't sent by
     itself: another site could otherwise sign visitors in as someone else. */
const signIn = document.querySelector<HTMLFormElement>('[data-sign-in]');
if (signIn && location.hash.length > 1) {
  (signIn.elements.namedItem('access') as HTMLInputElement).value = decodeURIComponent(location.hash.slice(1));
  history.replaceState(null, '', location.pathname + location.search);
  one('button', signIn)!.focus();
}

count();
roam();
plan();
