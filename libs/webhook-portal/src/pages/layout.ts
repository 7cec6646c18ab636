// A page that waits for a result reloads itself: with `<meta refresh>` in `<noscript>`, or with a script that updates
// its live parts, which keeps the focus.
import { renderHtmlDocument, html, type Html, raw } from '../../../pages/src';
import type { AssetNames } from '../look/assets';
import type { Language } from '../texts/phrases';
import { searchField } from './message-filter';
import type { Page, View } from './view';

/** The data for everything around the content of a page: head, navigation and footer. */
export interface Frame {
  readonly view: View;
  readonly language: Language;
  /** Relative path to the folder of style sheet, script and logo. */
  readonly assets: string;
  readonly names: AssetNames;
  /** Whether the script should report the browser's time zone. */
  readonly wantsZone: boolean;
  /** When the link ends. Undefined behind the application's own login. */
  readonly endsAt: Date | undefined;
  /** Whether the page is in an iframe, where the application's header is already around it. */
  readonly isEmbedded: boolean;
}

/** Renders the whole HTML document of a portal page. */
export function layout(page: Page, frame: Frame): string {
  const { title, body, isOutside, isWaiting } = page;
  const { view, language, assets, names, endsAt } = frame;
  const { t, root, name, times } = view;
  const renewal = endsAt && html`data-renew="${root}renew" data-ends="${endsAt.getTime() - Date.now()}"`;
  const footer = html`<footer>
    ${t('timesIn', { zone: times.zone })}
    ${endsAt && html`<noscript>${t('timesOut', { time: times.moment(endsAt) })}</noscript>`}
  </footer>`;
  return renderHtmlDocument({
    title,
    site: name,
    language: language.locale,
    direction: language.direction,
    skip: t('skip'),
    styles: [assets + names.style],
    script: assets + names.script,
    icon: assets + names.icon,
    ...(isWaiting && { head: html`<noscript><meta http-equiv="refresh" content="3" /></noscript>` }),
    body: html`${topBar(page, frame)}
      <main
        id="content"
        class="stack"
        tabindex="-1"
        ${frame.wantsZone && raw('data-wants-zone')}
        ${isWaiting && raw('data-waiting')}
        ${renewal}
      >
        ${body}
      </main>
      ${!isOutside && footer}`,
  });
}

/** Renders the bar at the top of each page, with logo, navigation and search. */
function topBar({ nav, isOutside, hasSearch }: Page, { view, assets, names, isEmbedded }: Frame): Html | false {
  const { t, root, name } = view;
  if (isOutside && isEmbedded) return false;
  const entry = (section: NonNullable<Page['nav']>): Html =>
    html`<a href="${root}${section}" ${nav === section && raw('aria-current="page"')}>${t(section)}</a>`;
  const logo = names.logo === undefined ? name : html`<img src="${assets}${names.logo}" alt="${name}" />`;
  const links = html`<nav aria-label="${t('navigation')}">
    ${entry('endpoints')}${entry('messages')}${entry('events')}
  </nav>`;
  const search = html`<form role="search" action="${root}messages">
    ${searchField(view, '')}<button>${t('search')}</button>
  </form>`;
  return html`<header class="bar">
    <div class="top">
      ${!isEmbedded && html`<div class="brand">${logo}</div>`} ${!isOutside && [links, !hasSearch && search]}
    </div>
  </header>`;
}
