import { bodyScript } from '../../../pages/src';

/**
 * The browser script of the portal. It copies to the clipboard, reports the time zone, renews the link, shows results
 * without a reload, and tells an embedding page its height. Everything else works without a script.
 */
export const script = `'use strict';
const page = document.querySelector('main');

if ('wantsZone' in page.dataset) {
  const here = new URL(location.href);
  here.searchParams.set('zone', Intl.DateTimeFormat().resolvedOptions().timeZone);
  location.replace(here);
}

// Instead of \`autofocus\`, which embedded pages may not use.
document.querySelector('[role=alert]')?.focus();

for (const button of document.querySelectorAll('[data-copy]')) {
  button.hidden = false;
  button.addEventListener('click', async () => {
    const field = document.getElementById(button.dataset.copy);
    field.select();
    // An embedded page may write to the clipboard only with the permission of the page around it.
    await navigator.clipboard?.writeText(field.value).catch(() => document.execCommand('copy'));
    button.textContent = button.dataset.copied;
  });
}
${bodyScript}
for (const field of document.querySelectorAll('input[readonly]')) field.addEventListener('focus', () => field.select());

// All links of the page are relative, so they continue with the new link in the address.
if (page.dataset.renew) {
  const renew = async () => {
    const answer = await fetch(page.dataset.renew).catch(() => ({ ok: false }));
    if (answer.ok) history.replaceState(null, '', location.href.replace(/\\/link(\\/[^/]+){4}/, '/link/' + await answer.text()));
  };
  setInterval(renew, page.dataset.ends / 2);
}

// A form can take two seconds, so its button shows that it was pressed.
addEventListener('submit', ({ target, submitter }) => {
  if (target.method === 'post') submitter?.setAttribute('aria-disabled', 'true');
});
addEventListener('pageshow', () => {
  for (const button of document.querySelectorAll('[aria-disabled]')) button.removeAttribute('aria-disabled');
});

function replace(part, fresh) {
  const focused = part.contains(document.activeElement) && document.activeElement;
  const opened = [...part.querySelectorAll('details[open]')].map(({ textContent }) => textContent);
  part.replaceChildren(...fresh.childNodes);
  for (const details of part.querySelectorAll('details')) details.open ||= opened.includes(details.textContent);
  if (!focused) return;
  const same = [...part.querySelectorAll(focused.localName)].find((each) => each.textContent === focused.textContent);
  (same ?? page).focus({ preventScroll: true });
}

async function refresh(pause) {
  const again = () => setTimeout(refresh, pause, Math.min(pause * 1.1, 5000));
  const answer = await fetch(location.href).then(async (response) => [response.status, await response.text()]).catch(() => [503]);
  const [status, text] = answer;
  if (status >= 500) return again();
  if (status !== 200) return location.reload();
  const next = new DOMParser().parseFromString(text, 'text/html').querySelector('main');
  for (const fresh of next.querySelectorAll('[data-live]')) {
    const part = page.querySelector('[data-live="' + fresh.dataset.live + '"]');
    if (part && part.textContent !== fresh.textContent) replace(part, fresh);
  }
  if ('waiting' in next.dataset) again();
}
if ('waiting' in page.dataset) setTimeout(refresh, 1000, 1000);

if (parent !== window) {
  const tell = () => parent.postMessage({ webhookPortalHeight: document.body.offsetHeight }, '*');
  new ResizeObserver(tell).observe(document.body);
}
`;
