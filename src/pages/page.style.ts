import { theme } from '../../libs/pages/src';

/** The theme, header and width that the pages of the account service and the shop share. */
export const frameStyle = `${theme}
main, .top { max-width: 66rem }
.top b { margin-right: auto; white-space: nowrap }
.top { gap: 1rem }
main { padding-top: 2rem }
@media (max-width: 48rem) {
  .top .site { display: none }
  .top { flex-wrap: wrap; justify-content: space-between; gap: 0 .5rem }
}
`;

/** The style sheet of the account service's pages. */
export const style = `${frameStyle}
main > p, .narrow { max-width: 40rem }
.narrow.stack { max-width: 26rem }
.prose { white-space: pre-line }
.rows { margin: 0; padding: 0; list-style: none }
.rows > li + li { margin-top: .85rem; padding-top: .85rem; border-top: 1px solid var(--border) }
.rows > li > header { display: flex; align-items: baseline; justify-content: space-between; gap: .75rem }
.rows p { margin: .25rem 0 0 }
.rows form { margin-top: .6rem; align-items: end }
.rows .field { flex: 1 1 12rem }
summary { cursor: pointer }
.visit { align-items: start }
/* In one column, the emails come first, so that a new one is in view. */
@media (max-width: 47rem) {
  .visit > .stack { display: contents }
  .card:has(#emails) { order: -1 }
}
`;
