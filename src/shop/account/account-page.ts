import { badge, card, html, type Html, type HtmlValue } from '../../../libs/pages/src';
import { page } from '../../pages/page';
import type { Mail } from '../mailbox';
import { onceField } from '../sent-forms';
import type { ReceivedToken } from './logout-tokens';
import type { UnsentEmail } from './unsent-emails';
import type { Visitor, VisitorAddress } from './visitor';

/** The fields of the form that creates an account. */
export interface SignUpForm {
  readonly handle: string;
  readonly email: string;
}

/** @param error why the form was refused */
export const signUpPage = ({ handle, email }: SignUpForm, error?: string): string =>
  page(
    'Create an account',
    html`<p class="dim">
        Then verify its address, recover it, get an announcement and sign out. Each step records an event, whose emails
        and logout tokens the queue sends. No email leaves this machine, so any address will do.
      </p>
      <form class="narrow stack" method="post" action="/account">
        ${onceField()}
        ${error !== undefined && html`<p class="notice bad" role="alert">${error}</p>`}
        <label class="field">Handle <input name="handle" value="${handle}" autocapitalize="none" required /></label>
        <label class="field">Email address <input name="email" type="email" value="${email}" required /></label>
        <div class="buttons"><button class="key">Create the account</button></div>
      </form>`,
  );

/** What the steps of a visit have caused. */
export interface Effects {
  readonly mails: readonly Mail[];
  readonly unsent: readonly UnsentEmail[];
  readonly tokens: readonly ReceivedToken[];
}

/** Renders the steps of a visit, beside the emails and logout tokens that they have caused. */
export const accountPage = (visitor: Visitor, { mails, unsent, tokens }: Effects): string =>
  page(
    `The account ${visitor.handle}`,
    html`<div class="columns visit">
        ${card(
          { title: 'Things to try' },
          html`<ol class="rows">
            ${[verificationStep(visitor, unsent), recoveryStep(visitor), announcementStep(visitor), sessionStep(visitor)].map((step) => renderStep(visitor, step))}
          </ol>`,
        )}
        <div class="stack">
          ${card({ title: 'Emails' }, html`<div id="emails" data-account="${visitor.accountId}" aria-live="polite">${renderMails(mails, unsent)}</div>`)}
          ${card({ title: 'Logout tokens' }, html`<div id="tokens" aria-live="polite">${renderTokens(tokens)}</div>`)}
        </div>
      </div>
      <form class="buttons" method="post" action="/account/forget">
        ${accountField(visitor)}
        <a class="button" href="/admin/deliveries/search?q=${visitor.accountId}">See its story in the dashboard</a>
        <button>Create another account</button>
      </form>`,
    html`<script src="/account/page.js" defer></script>
      <noscript><meta http-equiv="refresh" content="3" /></noscript>`,
  );

/** One thing that a visitor can try. */
interface Step {
  readonly title: string;
  readonly status: HtmlValue;
  readonly text: HtmlValue;
  /** The content of each of its forms. */
  readonly forms: readonly (Html | false)[];
}

/** Names the account that a page shows, so that a button of an old tab can't act on another one. */
const accountField = ({ accountId }: Visitor): Html =>
  html`<input type="hidden" name="account" value="${accountId}" />`;

const renderStep = (visitor: Visitor, { title, status, text, forms }: Step): Html =>
  html`<li>
    <header>
      <h3>${title}</h3>
      ${status}
    </header>
    <p class="dim">${text}</p>
    ${forms.map(
      (content) =>
        content && html`<form class="buttons" method="post">${accountField(visitor)}${onceField()}${content}</form>`,
    )}
  </li>`;

const button = (action: string, label: string): Html => html`<button formaction="/account/${action}">${label}</button>`;

function verificationStep({ address, session }: Visitor, unsent: readonly UnsentEmail[]): Step {
  const title = '1. Verify your address';
  if (!address) return { title, status: false, text: 'This account has no address.', forms: [] };
  if (address.isVerified) {
    const text = `${address.email} now gets the account's emails.`;
    return { title, status: badge('good', 'Verified'), text, forms: [] };
  }
  const advice = session ? 'Choose another address.' : 'Sign in again, and choose another address.';
  const hasFailed = unsent.some(({ addressId, isRetried }) => addressId === address.id && !isRetried);
  const linkText = hasFailed
    ? `The link could not be sent to ${address.email}. ${advice}`
    : `Open the email to ${address.email}, and follow its link.`;
  return {
    title,
    status: badge('warn', 'Not verified'),
    text: address.isTaken
      ? `Another account has verified ${address.email}, so this one can't. ${advice}`
      : html`<span id="verification">${linkText}</span>`,
    forms: session ? [!address.isTaken && newLinkForm(address), addressForm(address)] : [],
  };
}

const newLinkForm = ({ id }: VisitorAddress): Html =>
  html`<input type="hidden" name="address" value="${id}" />${button('verification', 'Send a new link')}`;

const addressForm = ({ email }: VisitorAddress): Html =>
  html`<input type="hidden" name="shown" value="${email}" />
  <label class="field">Another address <input name="email" type="email" required /></label>
  ${button('address', 'Change the address')}`;

const recoveryBadges = {
  recovered: badge('good', 'Recovered'),
  secured: badge('good', 'Passkeys removed'),
  undone: badge('plain', 'Undone'),
} as const;

const recoveryStep = ({ address, recovery }: Visitor): Step => ({
  title: '2. Recover the account',
  status: recovery && recoveryBadges[recovery],
  text: address?.isVerified
    ? 'Pretend that you have lost your passkey. While a link is unused, another is sent only after five minutes.'
    : 'This needs a verified address.',
  forms: [address?.isVerified === true && button('recovery', 'Send a recovery link')],
});

function announcementStep({ address, wantsAnnouncements, session }: Visitor): Step {
  const text = wantsAnnouncements
    ? 'As an operator, write to all accounts. The email has a link to unsubscribe, unless it is essential.'
    : html`Announcements now reach only <a href="/inbox">your inbox</a>, unless they are essential.`;
  const subscribeButton = !wantsAnnouncements && session !== undefined && button('subscription', 'Subscribe again');
  const sendButtons =
    address?.isVerified === true &&
    html`${button('announcement', 'Send an announcement')} ${button('essential-announcement', 'Send an essential one')}`;
  return {
    title: '3. Get an announcement',
    status: !wantsAnnouncements && badge('plain', 'Unsubscribed'),
    text: address?.isVerified ? text : 'This needs a verified address.',
    forms: [(sendButtons || subscribeButton) && html`${sendButtons} ${subscribeButton}`],
  };
}

const sessionStep = ({ session }: Visitor): Step => ({
  title: '4. Sign out',
  status: session ? badge('info', 'Signed in') : badge('plain', 'Signed out'),
  text: session
    ? 'You are also signed in at the partners Acme and Initech. When your session ends, each gets a logout token.'
    : 'Your session has ended. After a sign-out or a recovery, Acme and Initech each get a logout token for it.',
  forms: [session ? button('sign-out', 'Sign out') : button('sign-in', 'Sign in again')],
});

const emailNames: Readonly<Record<UnsentEmail['kind'], string>> = {
  verification_link: 'The verification link',
  recovery_link: 'The recovery link',
  notification: 'A notification',
  announcement: 'An announcement',
  welcome: 'The welcome email',
};

function renderUnsent({ id, kind, error, isRetried }: UnsentEmail): Html {
  const cause = /^5\d\d$/.test(error) ? ', because the mail server has refused it' : '';
  return html`<li>
    ${badge(isRetried ? 'warn' : 'bad', isRetried ? 'Retrying' : 'Failed')} ${emailNames[kind]} was not sent${cause} (${error}).
    <a href="/admin/deliveries/messages/${id}">See it in the dashboard</a>
  </li>`;
}

function renderMails(mails: readonly Mail[], unsent: readonly UnsentEmail[]): Html {
  if (mails.length + unsent.length === 0) return html`<p class="dim">None has arrived.</p>`;
  return html`<ol class="rows">
    ${mails.map(({ number, subject }) => html`<li><a href="/shop/mail/${number}">${subject}</a></li>`)}
    ${unsent.map(renderUnsent)}
  </ol>`;
}

function renderTokens(tokens: readonly ReceivedToken[]): Html {
  if (tokens.length === 0) return html`<p class="dim">None has arrived.</p>`;
  return html`<ol class="rows">
    ${tokens.map(
      ({ partner, receivedAt, claims }) =>
        html`<li>
          <details>
            <summary>${partner} received one on ${receivedAt.toLocaleString('en-GB', { dateStyle: 'medium', timeStyle: 'medium' })}</summary>
            <pre tabindex="0">${JSON.stringify(claims, null, 2)}</pre>
          </details>
        </li>`,
    )}
  </ol>`;
}

/**
 * The script of the account's page. It adds emails and tokens as they arrive, and leaves unchanged lists alone. It
 * stops when the browser uses another account, whose emails don't belong here.
 */
export const accountScript = `
const accountOf = (page) => page.getElementById('emails')?.dataset.account;

async function refresh() {
  const response = document.hidden ? undefined : await fetch('/account').catch(() => undefined);
  const latest = response?.ok && new DOMParser().parseFromString(await response.text(), 'text/html');
  if (latest && accountOf(latest) !== accountOf(document)) return;
  for (const id of latest ? ['emails', 'tokens', 'verification'] : []) {
    const element = latest.getElementById(id);
    if (element) showLive(id, element.innerHTML);
  }
  setTimeout(refresh, 700);
}

refresh();
`;
