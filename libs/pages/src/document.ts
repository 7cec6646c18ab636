import { type Html, html, type HtmlValue } from './html';

/** The content and the head data from which an HTML document is built. */
export interface Page {
  /** The title in the browser's tab, before the name of the site. */
  readonly title: HtmlValue;
  readonly site: string;
  /** Default: `'en'`. */
  readonly language?: string;
  /** Default: `'ltr'`. */
  readonly direction?: 'ltr' | 'rtl';
  /** The URLs of the style sheets, usually relative. */
  readonly styles: readonly string[];
  readonly script?: string;
  readonly icon?: string;
  /** The text of the link with which keyboard users skip the navigation. Default: in English. */
  readonly skip?: HtmlValue;
  /** More elements for the head. */
  readonly head?: Html;
  /** The content of the body. Its `main` element must have the id `content`. */
  readonly body: Html;
}

/** Renders the complete HTML document of a page. */
export const renderHtmlDocument = ({
  title,
  site,
  language = 'en',
  direction = 'ltr',
  styles,
  script,
  icon,
  skip,
  head,
  body,
}: Page): string =>
  html`<!doctype html>
    <html lang="${language}" dir="${direction}">
      <head>
        <meta charset="utf-8" />
        <meta name="viewport" content="width=device-width, initial-scale=1" />
        <meta name="color-scheme" content="light dark" />
        <title>${title} · ${site}</title>
        ${styles.map((href) => html`<link rel="stylesheet" href="${href}" />`)}
        ${icon !== undefined && html`<link rel="icon" href="${icon}" />`}
        ${script !== undefined && html`<script src="${script}" defer></script>`} ${head}
      </head>
      <body>
        <a class="skip" href="#content">${skip ?? 'Skip to the content'}</a>
        ${body}
      </body>
    </html> `.toString();
