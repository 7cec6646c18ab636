// The script of the portal. It copies to the clipboard, reports the time zone, renews the link, shows results without a
// reload, and tells an embedding page its height. Everything else works without a script.
import './copy-body';
import { pressEnded, renewPart } from './live-parts';

const page = document.querySelector('main')!;

if ('wantsZone' in page.dataset) {
  const here = new URL(location.href);
  here.searchParams.set('zone', Intl.DateTimeFormat().resolvedOptions().timeZone);
  location.replace(here);
}

// Instead of `autofocus`, which embedded pages may not use.
document.querySelector<HTMLElement>('[role=alert]')?.focus();

async function copyField(button: HTMLElement): Promise<void> {
  const field = document.getElementById(button.dataset.copy!) as HTMLInputElement;
  field.select();
  // An embedded page may write to the clipboard only with the permission of the page around it.
  await navigator.clipboard?.writeText(field.value).catch(() => document.execCommand('copy'));
  button.textContent = button.dataset.copied!;
}

for (const button of document.querySelectorAll<HTMLElement>('[data-copy]')) {
  button.hidden = false;
  button.addEventListener('click', () => void copyField(button));
}

for (const field of document.querySelectorAll<HTMLInputElement>('input[readonly]')) {
  field.addEventListener('focus', () => field.select());
}

// All links of the page are relative, so they continue with the new link in the address.
if (page.dataset.renew) {
  const renew = async (): Promise<void> => {
    const answer = await fetch(page.dataset.renew!).catch(() => undefined);
    if (!answer?.ok) return;
    history.replaceState(null, '', location.href.replace(/\/link(\/[^/]+){4}/, '/link/' + (await answer.text())));
  };
  setInterval(() => void renew(), Number(page.dataset.ends) / 2);
}

// A form can take two seconds, so its button shows that it was pressed.
addEventListener('submit', ({ target, submitter }) => {
  if ((target as HTMLFormElement).method === 'post') submitter?.setAttribute('aria-disabled', 'true');
});
addEventListener('pageshow', () => {
  for (const button of document.querySelectorAll('[aria-disabled]')) button.removeAttribute('aria-disabled');
});

async function refresh(pauseMs: number): Promise<void> {
  const again = (): void => {
    setTimeout(() => void refresh(Math.min(pauseMs * 1.1, 5000)), pauseMs);
  };
  const answer = await fetch(location.href)
    .then(async (response) => [response.status, await response.text()] as const)
    .catch(() => [503, ''] as const);
  const [status, text] = answer;
  if (status >= 500) return again();
  const next = new DOMParser().parseFromString(text, 'text/html').querySelector('main')!;
  await pressEnded();
  if (status !== 200) return location.reload();
  for (const fresh of next.querySelectorAll<HTMLElement>('[data-live]')) {
    const part = page.querySelector('[data-live="' + fresh.dataset.live + '"]');
    if (part) renewPart(part, fresh);
  }
  if ('waiting' in next.dataset) again();
}
if ('waiting' in page.dataset) setTimeout(() => void refresh(1000), 1000);

if (parent !== window) {
  const tell = (): void => parent.postMessage({ webhookPortalHeight: document.body.offsetHeight }, '*');
  new ResizeObserver(tell).observe(document.body);
}
