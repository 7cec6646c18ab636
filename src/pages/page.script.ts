/**
 * The script of all pages. The server recognizes a form that is sent twice, but the second click of a double click can
 * also hit another button, on the page that the first click has loaded.
 *
 * Live pages update an element with `showLive`. It leaves the element alone during a click, or while the keyboard's
 * focus is in it, so they call it again with each update.
 */
export const script = `
addEventListener('click', (event) => {
  if (event.detail > 1 && event.target.closest('button')) event.preventDefault();
});

const shownHtml = new Map();

function showLive(id, html) {
  const element = document.getElementById(id);
  if (!element || element.matches(':active, :has(:focus-visible)')) return;
  if (html !== (shownHtml.get(id) ?? element.innerHTML)) element.innerHTML = html;
  shownHtml.set(id, html);
}
`;
