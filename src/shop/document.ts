import { html, type Html, renderHtmlDocument } from '../../libs/pages/src';
import { commonScript } from '../pages/page';

interface ShopDocument {
  readonly title: string;
  readonly content: Html;
  /** The script that keeps the page up to date, and how often a browser without scripts reloads the page instead. */
  readonly live?: { readonly script: string; readonly reloadSeconds: number };
}

/** Renders a page of the shop, below the links that all of them have. */
export const shopDocument = ({ title, content, live }: ShopDocument): string =>
  renderHtmlDocument({
    title,
    site: 'nest-deliveries',
    styles: ['/shop/page.css'],
    icon: 'data:,',
    script: commonScript,
    head:
      live &&
      html`<script src="${live.script}" defer></script>
        <noscript><meta http-equiv="refresh" content="${live.reloadSeconds}" /></noscript>`,
    body: html`
      <header class="top">
        <b class="site">nest-deliveries</b>
        <a href="/">Shop</a> <a href="/admin/deliveries">Dashboard</a> <a href="/shop/mail">Mailbox</a>
        <a href="/shop/webhooks">Webhooks</a> <a href="/api">API</a>
      </header>
      <main id="content">${content}</main>
    `,
  });
