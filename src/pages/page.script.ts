/**
 * The script of all pages. The server recognizes a form that is sent twice, but the second click of a double click can
 * also hit another button, on the page that the first click has loaded.
 */
export const script = `
addEventListener('click', (event) => {
  if (event.detail > 1 && event.target.closest('button')) event.preventDefault();
});
`;
