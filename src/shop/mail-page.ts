import { html } from '../../libs/pages/src';
import { shopDocument } from './document';
import type { FoundMails } from './mailbox';

/** Renders the mailbox of all customers, newest first. */
export function mailPage(search: string, { mails, total, hasOlder }: FoundMails): string {
  const count = `${total.toLocaleString('en')} ${total === 1 ? 'email' : 'emails'}`;
  const older = new URLSearchParams({ q: search, before: String(mails.at(-1)?.number) });
  return shopDocument({
    title: 'Mailbox',
    content: html`
      <h1>What customers received</h1>
      <form class="search" role="search" action="/shop/mail">
        <label class="field">Order, address or subject
          <input type="search" name="q" value="${search}" placeholder="ord_1042" autocapitalize="none" /></label>
        <button>Search</button>
      </form>
      <p class="dim">
        ${search === '' ? `${count}.` : html`${count} found. <a href="/shop/mail">Show all</a>`}
        ${total === 0 && 'A new email can take a moment to arrive. The orders of the simulated history have none.'}
      </p>
      <ol class="wrapping">
        ${mails.map(
          ({ number, to, subject }) =>
            html`<li><a href="/shop/mail/${number}">${subject}</a> <small>${to}</small></li>`,
        )}
      </ol>
      ${hasOlder && html`<p><a class="button" href="/shop/mail?${older.toString()}">Older emails</a></p>`}
    `,
  });
}
