// Updates the live parts of a page, and takes no control away under a press or the focus. A browser only clicks if the
// press ends on the element on which it began, so updates wait for the release. The element with the focus stays in the
// document, and everything around it is updated.

/** How long updates wait after a release. On a touch screen, the click comes a moment later. */
const clickDelayMs = 100;

/** The number of presses that updates wait for: the current one, and those whose click may still come. */
let presses = 0;
let isDown = false;
/** The updates that wait, oldest first. */
const waiting: (() => void)[] = [];

addEventListener('pointerdown', () => {
  if (!isDown) presses += 1;
  isDown = true;
});
// A menu of the browser swallows the release, so the next move and leaving the window also end a press.
for (const type of ['pointerup', 'pointercancel', 'pointermove', 'blur']) {
  addEventListener(type, (event) => {
    const isDrag = type === 'pointermove' && (event as PointerEvent).buttons > 0;
    if (!isDown || isDrag) return;
    isDown = false;
    setTimeout(() => {
      presses -= 1;
      if (presses === 0) for (const resume of waiting.splice(0)) resume();
    }, clickDelayMs);
  });
}

/** Resolves when nothing is being pressed. Await it before any change that may move or replace a control. */
export const pressEnded = (): Promise<void> =>
  presses === 0 ? Promise.resolve() : new Promise((resolve) => waiting.push(resolve));

/** Whether an element in use doesn't change at all: an open menu, and the form or chart with the focus. */
export const isFrozen = (element: Element): boolean =>
  element.matches('.menu[open]') || element === document.activeElement?.closest('form, [data-chart]');

/** The newest content of the parts that have kept something in use. */
const outdated = new Map<Element, Element>();

addEventListener('focusout', () =>
  // The focus only reaches the next element after this event.
  setTimeout(() => void pressEnded().then(() => [...outdated].forEach(([part, fresh]) => renewPart(part, fresh)))),
);

/** Makes a part of the page equal to `fresh`. What the user works with follows when the focus has left it. */
export function renewPart(part: Element, fresh: Element): void {
  const inUse = part.contains(document.activeElement) ? document.activeElement : part.querySelector('.menu[open]');
  if (inUse) outdated.set(part, fresh);
  else outdated.delete(part);
  renewNode(part, fresh, inUse);
}

/** Returns the markup of a node, without what differs although nothing has changed. */
const markupOf = (node: Node): string =>
  node instanceof Element ? node.outerHTML.replaceAll(/ open=""|name="once" value="[^"]*"/g, '') : node.nodeValue!;

/** Returns what a node is and where it leads. A node is only updated in place from one with the same identity. */
function identityOf(node: Node): string {
  const names = node instanceof Element ? ['href', 'action', 'formaction', 'name', 'value', 'data-live'] : [];
  return [node.nodeName, ...names.map((name) => (node as Element).getAttribute(name))].join();
}

/** Returns what a control does, which includes the hidden fields of its form, or of the form in its menu. */
function actionOf(control: Element): string {
  const form = control.closest('form') ?? control.closest('.menu')?.querySelector('form');
  const fields = form?.querySelectorAll('[type=hidden]:not([name=once], [name=token], [name=asOf])') ?? [];
  return [control, ...(form ? [form] : []), ...fields].map(identityOf).join();
}

function renewNode(node: Node, fresh: Node, inUse: Element | null): void {
  if (markupOf(node) === markupOf(fresh)) return;
  if (!(node instanceof Element && fresh instanceof Element)) {
    node.nodeValue = fresh.nodeValue;
    return;
  }
  if (isFrozen(node)) return;
  copyAttributes(node, fresh);
  const olds = [...node.childNodes];
  const news = [...fresh.childNodes];
  const kept = [...node.children].find((child) => child.contains(inUse));
  if (!kept) return renewRange(node, olds, news, null);
  const twin = findTwin(kept, fresh, inUse!);
  const at = olds.indexOf(kept);
  const freshAt = twin ? news.indexOf(twin) : at;
  renewRange(node, olds.slice(0, at), news.slice(0, freshAt), kept);
  renewRange(node, olds.slice(at + 1), news.slice(twin ? freshAt + 1 : freshAt), null);
  if (twin) renewNode(kept, twin, inUse);
}

/** Copies the attributes, except `open`, which the user controls. */
function copyAttributes(element: Element, fresh: Element): void {
  for (const name of new Set([...element.getAttributeNames(), ...fresh.getAttributeNames()])) {
    const value = fresh.getAttribute(name);
    if (name === 'open' || value === element.getAttribute(name)) continue;
    if (value === null) element.removeAttribute(name);
    else element.setAttribute(name, value);
  }
}

/**
 * Finds the new version of an element that contains the one in use: a child of `freshParent` with the same control, or
 * else the one in its place. A row is never updated from another one, which would put its control beside other data.
 */
function findTwin(kept: Element, freshParent: Element, inUse: Element): Element | undefined {
  const action = actionOf(inUse);
  const hasControl = (element: Element): boolean =>
    [element, ...element.querySelectorAll(inUse.localName)].some((each) => actionOf(each) === action);
  const hasSameText = (element: Element): boolean => element.textContent === kept.textContent;
  const inPlace = freshParent.children[[...kept.parentElement!.children].indexOf(kept)];
  const candidates = [...(inPlace ? [inPlace] : []), ...freshParent.children];
  const withControl = candidates.filter((each) => identityOf(each) === identityOf(kept) && hasControl(each));
  if (withControl.length > 0) return withControl.find(hasSameText) ?? withControl[0];
  if (inPlace?.nodeName !== kept.nodeName || kept.matches('li, tr')) return undefined;
  return identityOf(inPlace) === identityOf(kept) || hasSameText(inPlace) ? inPlace : undefined;
}

/** Turns some children of `parent`, which stand before `end`, into copies of `news`. Unchanged ones stay. */
function renewRange(parent: Element, olds: ChildNode[], news: readonly Node[], end: Node | null): void {
  const markups = news.map(markupOf);
  for (const [at, fresh] of news.entries()) {
    const [old] = olds;
    const comesLater = old instanceof Element && markups.indexOf(markupOf(old), at) > at;
    if (old && !comesLater && identityOf(old) === identityOf(fresh)) {
      renewNode(olds.shift()!, fresh, null);
      continue;
    }
    parent.insertBefore(fresh.cloneNode(true), old ?? end);
    if (!comesLater) olds.shift()?.remove();
  }
  for (const old of olds) old.remove();
}
