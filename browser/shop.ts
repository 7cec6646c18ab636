// The script of all pages of the reference application.
import { pressEnded, renewPart } from './live-parts';

// The server recognizes a form that is sent twice, but the second click of a double click can also hit another button,
// on the page that the first click has loaded.
addEventListener('click', (event) => {
  if (event.detail > 1 && (event.target as Element).closest('button')) event.preventDefault();
});

/** Updates the content of an element. The scripts of live pages call it. */
async function showLive(id: string, html: string): Promise<void> {
  await pressEnded();
  const part = document.getElementById(id);
  if (!part) return;
  const fresh = part.cloneNode() as Element;
  fresh.innerHTML = html;
  renewPart(part, fresh);
}

Object.assign(window, { showLive });
