// Pages are typed functions with an escaping `html` tag. Their style sheet and compiled script are strings, so bundled
// applications need no files next to their code.
//
// The script replaces parts marked `data-live` with those of the same page, loaded again. An error page has the same
// `heading` part, so an open page never keeps a calm headline while the database is down.
import { type Asset, asset, renderHtmlDocument, type Html, html, raw, theme } from '../../../../pages/src';
import { script } from './script.generated';
import { style } from './style';
import type { PageContent, View } from './view';
import { handlersPath } from './links';

const logoSvg = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 32 32" aria-hidden="true"><rect width="32" height="32" rx="8" fill="#2f54c9"/><path d="M7 11h7M5 16h6M7 21h7M17 9.5 24 16l-7 6.5" fill="none" stroke="#fff" stroke-width="2.75" stroke-linecap="round" stroke-linejoin="round"/></svg>`;

const searchIcon = raw(
  '<svg viewBox="0 0 16 16" aria-hidden="true"><circle cx="7" cy="7" r="4.75"/><path d="m10.5 10.5 3.5 3.5"/></svg>',
);

/** The static files of the dashboard. Their names change with their content. */
const staticAssets = {
  style: asset('dashboard', 'css', theme + style),
  script: asset('dashboard', 'js', script),
  icon: asset('icon', 'svg', logoSvg),
};

export const findAsset = (name: string): Asset | undefined =>
  Object.values(staticAssets).find((each) => each.name === name);

/** The path and label of each link in the navigation bar. */
const navigationLinks = [
  ['now', 'Now'],
  [handlersPath, 'Handlers'],
  ['messages', 'Deliveries'],
  ['failures', 'Failures'],
  ['receivers', 'Receivers'],
  ['processes', 'Processes'],
  ['log', 'Log'],
] as const;

const navigation = ({ nav, search }: PageContent, { root, hasOnlyHandlers }: View): Html =>
  html`<nav aria-label="Pages">
      ${navigationLinks
        .filter(([path]) => path !== 'receivers' || !hasOnlyHandlers)
        .map(
          ([path, label]) => html`<a href="${root}${path}" ${nav === path && html`aria-current="page"`}>${label}</a>`,
        )}
    </nav>
    <form role="search" action="${root}search">
      ${searchIcon}
      <input
        type="search"
        name="q"
        value="${search}"
        aria-label="Search by subject, customer, event type, ${hasOnlyHandlers ? 'handler' : 'receiver'} or id"
        placeholder="Order, customer, event type or id"
        autocomplete="off"
        required
      />
    </form>`;

const signOutForm = ({ root, token }: View): Html =>
  html`<form class="sign-out" method="post" action="${root}sign-out">
    <input type="hidden" name="token" value="${token}" />
    <button class="slim">Sign out</button>
  </form>`;

/** Renders the whole HTML document around a page's content, with navigation, search box and notice. */
export const renderDocument = (page: PageContent, view: View): string =>
  renderHtmlDocument({
    // The environment comes first, because a narrow tab shows only the start of the title.
    title: view.environment === undefined ? page.title : `${view.environment} · ${page.title}`,
    site: 'Deliveries',
    styles: [`${view.root}assets/${staticAssets.style.name}`],
    script: `${view.root}assets/${staticAssets.script.name}`,
    icon: `${view.root}assets/${staticAssets.icon.name}`,
    body: html`<header class="bar">
          ${view.environment !== undefined && html`<p class="environment"><bdi>${view.environment}</bdi></p>`}
          <div class="top">
            <b class="brand">${raw(logoSvg)} Deliveries</b>
            ${page.isBare !== true && navigation(page, view)} ${view.canSignOut && signOutForm(view)}
          </div>
        </header>
        <main id="content" class="stack" tabindex="-1" data-refresh="${page.refresh}" data-problem="${page.problem}">
          <p class="notice warn" id="stale" role="status" hidden></p>
          ${
            view.notice &&
            html`<p class="notice ${view.notice.tone}" role="status">${view.clock.sentence(view.notice.text)}</p>`
          }
          ${page.main}
        </main>
        ${page.isBare !== true && html`<footer class="zone">Times are in ${view.clock.zone ?? 'UTC'}.</footer>`}`,
  });
