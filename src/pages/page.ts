import { applyDecorators, Header } from '@nestjs/common';
import { html, type Html, type HtmlValue, renderHtmlDocument } from '../../libs/pages/src';

/** The headers of all pages of the account service. Their URLs can hold tokens, which other sites must not learn. */
export const pageHeaders = {
  'content-type': 'text/html; charset=utf-8',
  // With `no-referrer`, browsers would send `Origin: null` with a form, which the shop refuses.
  'referrer-policy': 'same-origin',
} as const;

/** Marks a route that returns a {@link page}. */
export const HtmlPage = (): MethodDecorator =>
  applyDecorators(...Object.entries(pageHeaders).map(([name, value]) => Header(name, value)));

/** The path of the script that all pages load. */
export const commonScript = '/page.js';

/** Renders a page of the account service. */
export const page = (title: string, content: HtmlValue, head?: Html): string =>
  renderHtmlDocument({
    title,
    site: 'nest-deliveries',
    styles: ['/page.css'],
    icon: 'data:,',
    script: commonScript,
    head,
    body: html`
      <header class="top">
        <b class="site">nest-deliveries</b> <a href="/">Home</a> <a href="/account">Account</a> <a href="/inbox">Inbox</a>
      </header>
      <main id="content" class="stack">
        <h1>${title}</h1>
        ${content}
      </main>
    `,
  });

/** Renders a page that reports a result, and leads on to the account. */
export const resultPage = (title: string, text: string): string =>
  page(
    title,
    html`<p>${text}</p>
      <p><a class="button key" href="/account">Go to your account</a></p>`,
  );
